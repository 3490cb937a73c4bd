# The address for clients. It selects ready pods only.
apiVersion: v1
kind: Service
metadata:
  name: flotilla
  labels:
    app.kubernetes.io/name: flotilla
spec:
  selector:
    app.kubernetes.io/name: flotilla
  ports:
    - { name: flotilla, port: 7001, targetPort: flotilla }
    - { name: https, port: 8001, targetPort: https }
---
# Gives each pod a stable name. Nodes must find each other before they can become ready.
# No pod is ready during a restore, so a restore must use this service, or run in a pod.
apiVersion: v1
kind: Service
metadata:
  name: flotilla-peers
  labels:
    app.kubernetes.io/name: flotilla
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: flotilla
  ports:
    - { name: flotilla, port: 7001, targetPort: flotilla }
    - { name: https, port: 8001, targetPort: https }
