# Installs everything that the tests need, and sets their environment. The other scripts source this file in the
# root of the repository. It needs root on Debian, micromamba, npm and the full Git history.

# Runs an installation up to three times. If it never succeeds, prints its last output and ends the run.
retry() {
  local output attempt
  for attempt in 1 2 3; do
    output=$("$@" 2>&1) && return
    echo "attempt $attempt failed: $*"
    if [ "$attempt" -lt 3 ]; then sleep 5; fi
  done
  echo "$output"
  exit 1
}

# test/support/prerequisites.ts says which tests need each program.
packages=(chromium curl iproute2 libfaketime prometheus python3-django-redis python3-redis redis-server ruby-sidekiq)
# Only the stage "long" runs the benchmarks. nightly sets this variable.
runs_benchmarks() { [ "${benchmarks-}" = yes ]; }
if runs_benchmarks; then packages+=(etcd-server zstd); fi
install_debian() {
  # An attempt that timed out may have left packages unconfigured.
  dpkg --configure -a || true
  timeout 60 apt-get update &&
    DEBIAN_FRONTEND=noninteractive timeout 300 apt-get install -y --no-install-recommends "${packages[@]}"
}
if [ "$(dpkg-query -W -f '${db:Status-Status}\n' "${packages[@]}" 2>/dev/null | grep -cx installed)" != "${#packages[@]}" ]; then
  (
    # The tests start their own servers. This policy keeps the packages from starting theirs.
    policy=/usr/sbin/policy-rc.d
    if [ ! -e "$policy" ]; then
      printf '#!/bin/sh\nexit 101\n' >"$policy" && chmod +x "$policy"
      trap 'rm -f "$policy"' EXIT
    fi
    retry install_debian
  )
fi

# Installs packages from conda-forge into the directory $1, unless that has the program $2 already.
install_conda() {
  [ -x "$1/bin/$2" ] && return
  rm -rf "$1"
  timeout 120 micromamba create -y -p "$1" -c conda-forge "${@:3}" || { rm -rf "$1" && false; }
}
cache=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}/flotilla

# Some comparisons need Redis 7.2, which Debian does not have. Only its own programs go on the PATH, not those of its dependencies.
redis=$cache/redis-7.2
retry install_conda "$redis" redis-server redis-server=7.2
mkdir -p "$redis/programs"
ln -sf "$redis"/bin/redis-* "$redis/programs"
# The test of import and export also uses the oldest and the newest servers whose data Flotilla reads.
export FLOTILLA_TEST_PEERS=$cache/peers
for package in redis-server=6.2 redis-server=8.8 valkey-server=9.1; do
  retry install_conda "$FLOTILLA_TEST_PEERS/${package/=/-}" redis-server "$package"
done
# Only the test of all types and sizes uses the oldest Valkey, so only its program of this name goes on the PATH.
valkey=$cache/valkey-9.0
retry install_conda "$valkey" valkey-server valkey-server=9.0
mkdir -p "$valkey/programs"
ln -sf "$valkey/bin/valkey-server" "$valkey/programs"
retry install_conda "$cache/kvrocks" kvrocks kvrocks=2.14
# SeaweedFS is the S3 service for the tests of backups.
retry install_conda "$cache/seaweedfs" weed seaweedfs=4.18
# Celery and RQ have their own Python, so that the other tests keep the redis-py of Debian.
retry install_conda "$cache/job-queues" celery python=3.13 celery=5.6 kombu=5.6 rq=2.4 redis-py=7.4
export PATH=$redis/programs:$PATH:$cache/seaweedfs/bin:$cache/job-queues/bin:$valkey/programs:$cache/kvrocks/bin
# Installs Bun and the dependencies.
retry sh scripts/with-bun.sh --version

# A skipped test or a missing prerequisite fails the run.
export FLOTILLA_TEST_NO_SKIPS=1
