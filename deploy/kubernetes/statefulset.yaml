apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: flotilla
  labels:
    app.kubernetes.io/name: flotilla
spec:
  # At least 3. Run `flotilla remove` before you lower this number.
  replicas: 3
  serviceName: flotilla-peers
  # No pod becomes ready without a majority, so an ordered start would never finish.
  # With this policy, a rollout does not wait for other pods that are down: begin one only when all pods are ready.
  podManagementPolicy: Parallel
  # Lets cached DNS records of a restarted pod expire before the next pod stops. Needs Kubernetes 1.34.
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: flotilla
  template:
    metadata:
      labels:
        app.kubernetes.io/name: flotilla
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: flotilla
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: flotilla
      containers:
        - name: flotilla
          image: flotilla
          command: [sh, /etc/flotilla/scripts/start.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Kubernetes 1.35 copies this label from the machine to the pod. It is empty in earlier versions.
            - name: POD_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - name: PEER_DOMAIN
              value: flotilla-peers.$(POD_NAMESPACE).svc
            # For Redis Cluster clients, also set FLOTILLA_NODE_PRESET to cluster.
            - name: FLOTILLA_NODE_ADVERTISE
              value: $(POD_NAME).$(PEER_DOMAIN):7001
            - name: FLOTILLA_NODE_HTTP_HOSTS
              value: flotilla,flotilla.$(POD_NAMESPACE),flotilla.$(POD_NAMESPACE).svc,flotilla.$(POD_NAMESPACE).svc.cluster.local
            - name: FLOTILLA_NODE_REQUIRE_AUTH
              value: "true"
            - name: FLOTILLA_NODE_REQUIRE_TLS
              value: "true"
            - name: FLOTILLA_NODE_TLS_CA
              value: /etc/flotilla/tls/ca.crt
            - name: FLOTILLA_NODE_LOG_FORMAT
              value: json
            # For client commands in the pod.
            - name: FLOTILLA_TLS_CA
              value: /etc/flotilla/tls/ca.crt
          ports:
            - { name: flotilla, containerPort: 7001 }
            - { name: https, containerPort: 8001 }
          # Allows ten minutes for recovery after a crash.
          startupProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            # The node keeps serving until the service has stopped sending it new connections.
            preStop:
              exec:
                command: [sleep, "5"]
          # The node sizes its caches to the memory limit. A CPU limit would delay heartbeats.
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - { name: data, mountPath: /var/lib/flotilla }
            - { name: tls, mountPath: /etc/flotilla/tls, readOnly: true }
            - { name: ids, mountPath: /etc/flotilla/ids, readOnly: true }
            - { name: scripts, mountPath: /etc/flotilla/scripts, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: flotilla-tls, defaultMode: 0440 }
        - name: ids
          configMap: { name: flotilla-ids, optional: true }
        - name: scripts
          configMap: { name: flotilla-scripts }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
