#!/bin/bash
# npm run test:deploy [systemd|compose|kubernetes]...: follows the manual under the real systems, in an emulated guest.
# This script prepares the guest's two disks. See docs/internals/testing.md.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
cd "$here/../../.."
fail() { echo "test:deploy: $*" >&2; exit 2; }

if [ $# = 0 ]; then set -- systemd compose kubernetes; fi
programs=(debootstrap dpkg-scanpackages mke2fs qemu-system-x86_64 ssh ip unshare openssl)
for part; do
  case $part in
    systemd | compose) ;;
    kubernetes) programs+=(etcd coredns kubectl kubelet kube-{apiserver,controller-manager,scheduler,proxy}) ;;
    *) fail "unknown part $part; the parts are systemd, compose and kubernetes" ;;
  esac
done
for program in "${programs[@]}"; do command -v "$program" > /dev/null || fail "$program is not on the PATH"; done
[ "$(id -u)" = 0 ] || fail "debootstrap and the namespaces need root"
bun=$(sh scripts/with-bun.sh --print process.execPath)

cache=${XDG_CACHE_HOME:-$HOME/.cache}/flotilla/guest-$(sha256sum < "$here/build-guest.sh" | cut -c-12)
if [ ! -f "$cache/disk.raw" ]; then
  echo "building the guest in $cache"
  rm -rf --one-file-system "$cache"
  mkdir -p "$cache"
  (cd "$cache" && unshare --mount --pid --fork --kill-child bash "$here/build-guest.sh" > build.log 2>&1) ||
    fail "cannot build the guest; see $cache/build.log"
fi

work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
mkdir -p "$work"/files/{bin,source}
git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$work/files/source"
"$bun" scripts/build.ts --outfile "$work/files/bin/flotilla"
cd "$work"
ln -s "$cache"/{vmlinuz,disk.raw,key,slim.tar} .

# image NAME CONFIG LAYER...: prints an archive for `docker load` and `ctr images import`.
image() {
  local ids=$(sha256sum "${@:3}" | sed -E 's/(\S+).*/"sha256:\1"/' | paste -sd,)
  echo "{\"architecture\":\"amd64\",\"os\":\"linux\",\"config\":$2,\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[$ids]}}" > config.json
  echo "[{\"Config\":\"config.json\",\"RepoTags\":[\"$1\"],\"Layers\":[$(printf '"%s"\n' "${@:3}" | paste -sd,)]}]" > manifest.json
  tar -ch manifest.json config.json "${@:3}"
}
if [[ " $* " == *" compose "* ]]; then
  # The stand-in for oven/bun has Bun, and all packages in its cache. The build needs none of their native programs.
  mkdir -p packages bun/usr/local/bin
  cp "$bun" bun/usr/local/bin/bun
  cp files/source/{package.json,bun.lock} packages
  (cd packages && BUN_INSTALL_CACHE_DIR=$work/bun/root/.bun/install/cache "$bun" install --frozen-lockfile --ignore-scripts --silent)
  find bun/root -type f -size +3M ! -name '*.*js' -delete
  tar -cf bun.tar -C bun .
  image debian:12-slim '{}' slim.tar > files/debian.tar
  image "oven/bun:$("$bun" --version)" '{}' slim.tar bun.tar > files/bun.tar
fi
if [[ " $* " == *" kubernetes "* ]]; then
  cp "$(command -v kubelet)" "$(command -v kube-proxy)" "$(command -v coredns)" files/bin
  tar -cf flotilla.tar -C files --transform 's,^,usr/local/,' bin/flotilla
  config=$("$bun" --print "const { IMAGE } = require('$here/../../support/deploy/image.ts');
    JSON.stringify({ Entrypoint: IMAGE.entrypoint, Env: Object.entries(IMAGE.variables).map((pair) => pair.join('=')) })")
  image "registry.example/flotilla:$("$bun" --print 'require("./files/source/package.json").version')" "$config" slim.tar flotilla.tar > files/flotilla.tar
  image localhost/pause:1 '{"Entrypoint":["/bin/sleep","infinity"]}' slim.tar > files/pause.tar
fi
mke2fs -q -t ext4 -d files files.raw 2G > /dev/null

# In its own namespaces, a part reaches no network, takes none of this machine's ports, and leaves no process behind.
for part; do
  PATH=$work/files/bin:$PATH unshare --net --pid --fork --kill-child --mount-proc "$bun" "$here/$part.ts"
done
