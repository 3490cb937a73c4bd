#!/bin/bash
# add-server.sh N: in the guest, which is the server db1, starts the server dbN with the settings on standard input.
# That server is a copy of the unit with its own network namespace, /etc/flotilla and data directory.
set -eu
n=$1
install -D -m 644 -t /etc/db$n certs/ca.crt
install -m 644 certs/n$n.crt /etc/db$n/node.crt
install -m 640 -g flotilla certs/n$n.key /etc/db$n/node.key
if [ -f token ]; then install -m 640 -g flotilla token /etc/db$n; fi
sed "s#/var/lib/flotilla#/var/lib/db$n#" > /etc/db$n/node.toml

if [ ! -f /etc/hosts.servers ]; then
  for i in 2 3 4; do echo 10.0.0.$i db$i.example; done | tee -a /etc/hosts > /etc/hosts.servers
  echo 10.0.0.1 db1.example >> /etc/hosts.servers
fi
cat > /etc/systemd/system/network$n.service <<END
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=-ip link add servers up type bridge
ExecStart=ip address replace 10.0.0.1/24 dev servers
ExecStart=ip netns add db$n
ExecStart=ip link add db$n up master servers type veth peer name eth0 netns db$n
ExecStart=ip -n db$n address add 10.0.0.$n/24 dev eth0
ExecStart=ip -n db$n link set eth0 up
ExecStart=ip -n db$n link set lo up
END
sed "s/^StateDirectory=.*/StateDirectory=db$n/" flotilla.service - > /etc/systemd/system/db$n.service <<END
[Unit]
Requires=network$n.service
After=network$n.service
[Service]
NetworkNamespacePath=/run/netns/db$n
BindReadOnlyPaths=/etc/db$n:/etc/flotilla /etc/hosts.servers:/etc/hosts
END
systemctl enable --now db$n
