#!/bin/sh
# Starts the node of a pod. The first three pods bootstrap the cluster, and all other nodes join it.
set -eu
tls=/etc/flotilla/tls
name=${POD_NAME%-*}

# A node id cannot be reused. The config map flotilla-ids assigns a new id to a pod whose node was removed.
id=$POD_NAME
if [ -f "/etc/flotilla/ids/$POD_NAME" ]; then id=$(cat "/etc/flotilla/ids/$POD_NAME"); fi
set -- --id "$id" --tls-cert "$tls/$id.crt" --tls-key "$tls/$id.key" "$@"
if [ -n "${POD_ZONE-}" ]; then export FLOTILLA_NODE_LABEL="${FLOTILLA_NODE_LABEL-zone=$POD_ZONE}"; fi

# A member finds its cluster in its data directory.
if grep -Eqs '"clusterId": *"[^"]' "$FLOTILLA_NODE_DATA/identity.json"; then exec flotilla node "$@"; fi

case $id in
  "$name"-[012])
    peer() { echo "$name-$1=$name-$1.$PEER_DOMAIN:7001"; }
    exec flotilla node "$@" --peers "$(peer 0),$(peer 1),$(peer 2)"
    ;;
esac

# Process 1 ignores signals for which it has no handler.
trap 'exit 0' TERM INT
seeds=$name-0.$PEER_DOMAIN:7001,$name-1.$PEER_DOMAIN:7001,$name-2.$PEER_DOMAIN:7001
ask() { flotilla --addr "$seeds" --tls-cert "$tls/joiner.crt" --tls-key "$tls/joiner.key" "$@"; }
until token=$(ask token create) && topology=$(ask --json topology); do
  echo "cannot create a join token yet: the cluster must be running and have the user joiner" >&2
  sleep 2
done

# Another member with this pod's address has lost its volume. The pod is ready once it holds that member's replicas.
old=$(printf %s "$topology" | grep -o "[^\"]*\",\"address\":\"$FLOTILLA_NODE_ADVERTISE\",[^}]*},\"standing\":\"member\"" |
  cut -d '"' -f 1 | grep -Fvx "$id" | tail -n 1)
if [ -n "$old" ]; then set -- "$@" --replaces "$old"; fi
exec flotilla node "$@" --join "$seeds" --join-token-file /dev/stdin <<END
$token
END
