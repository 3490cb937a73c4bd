#!/bin/bash
# Makes the guest the only machine of the Kubernetes cluster in /root/kubeconfig.
set -eu
modprobe br_netfilter
sysctl -q net.ipv4.ip_forward=1
ip route add 10.96.0.0/24 dev eth0
printf 'nameserver 10.0.2.15\nsearch cluster.local\noptions ndots:5\n' > /etc/resolv.conf
mkdir -p /etc/cni/net.d /volumes/{0..3}
install -d -o 10001 /backups
cat > /etc/cni/net.d/pods.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "subnet": "10.88.0.0/24" } }] }
END
cat > /etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
cni = { bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }
END
cat > kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: 127.0.0.1
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupDriver: cgroupfs
clusterDNS: [10.0.2.15]
clusterDomain: cluster.local
resolvConf: ""
runtimeRequestTimeout: 10m
END
cat > Corefile <<END
cluster.local:53 {
  bind 10.0.2.15
  kubernetes cluster.local {
    kubeconfig /root/kubeconfig test
    ttl 30
  }
  cache 30
}
END
systemctl start containerd
for image in pause flotilla; do ctr -n k8s.io images import /mnt/$image.tar; done
systemd-run -u kubelet kubelet --config /root/kubelet.yaml --kubeconfig /root/kubeconfig --hostname-override localhost \
  --node-ip 10.0.2.15 --housekeeping-interval 60s
systemd-run -u kube-proxy kube-proxy --kubeconfig /root/kubeconfig --hostname-override localhost --cluster-cidr 10.88.0.0/24
systemd-run -u coredns coredns -conf /root/Corefile
