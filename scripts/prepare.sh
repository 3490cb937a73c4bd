#!/bin/sh
# Builds dist/ when the package is packed, linked, or installed from a git URL. In a clone of the repository, `bun install` runs this too,
# but nothing there needs the build.
#
# The libraries are devDependencies, because npm and Bun read the dependencies of a git URL before they run this script.
set -eu
target=$PWD/dist
case ${npm_config_user_agent-}:$npm_lifecycle_event:$PWD in
  *:prepare:*/node_modules/*)
    # The compiler writes no declarations of files in node_modules/.
    copy=$(mktemp -d)
    trap 'rm -rf "$copy"' EXIT
    cp -R . "$copy"
    cd "$copy"
    ;;
  bun/*:prepare:*) exit 0 ;;
  # npm runs `prepare` after `prepack` too.
  *:prepare:*) [ ! -f .package.json ] || exit 0 ;;
esac
. bin/find-bun.sh
find_bun .bun "$BUN_VERSION"
# npm has installed what the build needs, but only for a git URL, and Bun never.
[ -d node_modules/typescript ] || "$bun" install --frozen-lockfile --ignore-scripts --silent
"$bun" scripts/package.ts "$target"
[ "$npm_lifecycle_event" = prepack ] || exit 0
# The package needs no scripts, and all libraries are in dist/. `postpack` brings the whole file back.
cp -p package.json .package.json
"$bun" -e '
  const { scripts, devDependencies, trustedDependencies, allowScripts, ...packed } = await Bun.file("package.json").json();
  await Bun.write("package.json", `${JSON.stringify(packed, null, 2)}\n`);
'
