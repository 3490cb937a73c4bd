# A daily backup to S3. Create the user and the two secrets first. See docs/backup.md.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: flotilla-backup
  labels:
    app.kubernetes.io/name: flotilla-backup
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # 23 hours. A job that never ends would prevent all later backups.
      activeDeadlineSeconds: 82800
      template:
        metadata:
          # The services select the name flotilla, and must not send clients here.
          labels:
            app.kubernetes.io/name: flotilla-backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: flotilla
              args: [backup, $(BACKUP_TARGET), --keep, "7"]
              # BACKUP_TARGET and the variables for S3.
              envFrom:
                - secretRef: { name: flotilla-backup }
              env:
                - { name: FLOTILLA_ADDR, value: "flotilla:7001" }
                - { name: FLOTILLA_TLS_CA, value: /etc/flotilla/tls/ca.crt }
                - { name: FLOTILLA_TLS_CERT, value: /etc/flotilla/tls/backup.crt }
                - { name: FLOTILLA_TLS_KEY, value: /etc/flotilla/tls/backup.key }
              # Half of a node's memory suffices for the largest values that the nodes accept.
              resources:
                requests: { cpu: 250m, memory: 512Mi }
                limits: { memory: 1Gi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
                - { name: tls, mountPath: /etc/flotilla/tls, readOnly: true }
          volumes:
            - name: tls
              secret: { secretName: flotilla-backup-tls, defaultMode: 0440 }
