#!/bin/bash
# Starts Kubernetes' control plane outside the guest, where it runs at full speed. Only the part's namespace reaches it.
set -eu
mkdir -p .kube && cd .kube
token=$(openssl rand -hex 16)
echo "$token,admin,1,system:masters" > tokens.csv
openssl genrsa -out accounts.key 2048
cat > config <<END
apiVersion: v1
kind: Config
current-context: test
clusters: [{ name: test, cluster: { server: "https://127.0.0.1:6443", insecure-skip-tls-verify: true } }]
users: [{ name: test, user: { token: "$token" } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
END
start() { setsid -f "$@" < /dev/null > "$1.log" 2>&1; }
start etcd --data-dir etcd --unsafe-no-fsync
# The machine's name is localhost, so the API server reaches the kubelet through an SSH tunnel.
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
  --endpoint-reconciler-type none --cert-dir certs --token-auth-file tokens.csv --authorization-mode RBAC \
  --service-account-key-file accounts.key --service-account-signing-key-file accounts.key --service-account-issuer https://localhost \
  --service-cluster-ip-range 10.96.0.0/24 --kubelet-preferred-address-types Hostname
until kubectl get --raw /readyz 2> /dev/null; do sleep 1; done
# The guest's clock falls behind, and so do the kubelet's heartbeats.
start kube-controller-manager --kubeconfig config --secure-port 0 --leader-elect=false --service-account-private-key-file accounts.key \
  --node-monitor-grace-period 60m --flex-volume-plugin-dir "$PWD/plugins"
start kube-scheduler --kubeconfig config --secure-port 0 --leader-elect=false

kubectl apply -f - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
END
for i in 0 1 2 3; do
  kubectl apply -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume$i }
spec:
  storageClassName: local
  capacity: { storage: 20Gi }
  accessModes: [ReadWriteOnce]
  local: { path: /volumes/$i }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } }
END
done
