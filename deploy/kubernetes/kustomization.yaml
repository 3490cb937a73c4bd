# Create the secret flotilla-tls first. See docs/deployment.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
  # - backup.yaml
configMapGenerator:
  - name: flotilla-scripts
    files: [start.sh]
images:
  # Replace newName with the image that you built from deploy/Dockerfile.
  - name: flotilla
    newName: registry.example/flotilla
    newTag: 0.10.0
