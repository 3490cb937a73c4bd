# Each shard has three replicas, so one pod may be down, however many pods there are.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: flotilla
  labels:
    app.kubernetes.io/name: flotilla
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: flotilla
