#!/bin/sh
# Builds dist/ when the package is packed, linked, or installed from a git URL. In a clone of the repository, `bun install` runs this too,
# but nothing there needs the build.
#
# The libraries are devDependencies, because npm and Bun read the dependencies of a git URL before they run this script.
# The tarball has the same package.json as a clone, but lacks this script, so package.json checks that the script exists.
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
  # npm runs `prepare` after `prepack`, and one build is enough.
  bun/*:prepare:* | npm/*:prepack:*) exit 0 ;;
esac
. bin/find-bun.sh
find_bun .bun "$BUN_VERSION"
# npm has installed what the build needs, but only for a git URL, and Bun never.
[ -d node_modules/typescript ] || "$bun" install --frozen-lockfile --ignore-scripts --silent
"$bun" scripts/package.ts "$target"
