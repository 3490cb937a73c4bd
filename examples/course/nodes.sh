# The cluster of docs/internals/course.md, for bash or zsh. In the root of the clone: source examples/course/nodes.sh

export FLOTILLA_ADDR=127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003
course_peers=n1=127.0.0.1:7001,n2=127.0.0.1:7002,n3=127.0.0.1:7003
mkdir -p data/course

# start n1 n2: runs these nodes in the background, and returns once they accept connections.
start() {
  local id
  for id in "$@"; do
    is_running "$id" && continue
    : > "data/course/$id.log"
    # As `bun run node`, but without a parent process, so that a signal reaches the node itself.
    bun --no-env-file src/bin/node.ts --id "$id" --peers "$course_peers" --data "data/course/$id" >> "data/course/$id.log" 2>&1 &
    eval "course_pid_$id=$!"
  done
  for id in "$@"; do
    until grep -q "^$id serves on" "data/course/$id.log"; do
      is_running "$id" || { cat "data/course/$id.log"; return 1; }
      sleep 0.1
    done
  done
}

# stop n1 n2: shuts these nodes down in an orderly way.
stop() { end_nodes TERM "$@"; }

# crash n1 n2: kills these nodes without warning.
crash() { end_nodes KILL "$@"; }

end_nodes() {
  local signal=$1 id pid
  shift
  for id in "$@"; do
    is_running "$id" || { echo "$id is not running"; continue; }
    pid=$(pid_of "$id")
    { kill -s "$signal" "$pid" && wait "$pid"; } 2> /dev/null
    unset "course_pid_$id"
  done
}

is_running() { [ -n "$(pid_of "$1")" ] && kill -0 "$(pid_of "$1")" 2> /dev/null; }

pid_of() { eval "echo \${course_pid_$1-}"; }
