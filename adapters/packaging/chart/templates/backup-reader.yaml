{{- if and (include "tenure.isEnabled" .) .Values.backup.claim .Values.maintenance -}}
# A restore reads the backups through this pod, since those of the CronJob have ended.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" "tenure-backup-reader") | nindent 2 }}
spec:
  # The volume may allow only one node.
  strategy: { type: Recreate }
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure-backup-reader
  template:
    metadata:
      {{- include "tenure.podMetadata" (dict "root" . "name" "tenure-backup-reader") | nindent 6 }}
    spec:
      {{- include "tenure.jobPodSettings" . | nindent 6 }}
      containers:
        - name: reader
          command: {{ include "tenure.idleCommand" . }}
          {{- include "tenure.containerSettings" . | nindent 10 }}
          volumeMounts:
            - { name: backups, mountPath: /backups, readOnly: true }
      volumes:
        - name: backups
          persistentVolumeClaim:
            claimName: {{ quote .Values.backup.claim }}
{{- end }}
