{{- if and (include "tenure.isEnabled" .) .Values.backup.claim -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" "tenure-backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A job that can't start would otherwise prevent all later ones.
      activeDeadlineSeconds: 3600
      template:
        metadata:
          {{- include "tenure.podMetadata" (dict "root" . "name" "tenure-backup") | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- include "tenure.jobPodSettings" . | nindent 10 }}
          containers:
            - name: backup
              command: ["sh", "-c", "exec tenure snapshot save /backups/`date +%A`.backup"]
              env:
                - { name: TENURE_ENDPOINTS, value: "tenure.{{ .Release.Namespace }}.svc:7601" }
                - { name: TENURE_API_KEY, value: "@/etc/tenure/key/api-key" }
              # The check of a backup needs as much memory as a server.
              {{- include "tenure.containerSettings" . | nindent 14 }}
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: key, mountPath: /etc/tenure/key, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ quote .Values.backup.claim }}
            - name: key
              secret:
                secretName: {{ quote .Values.backup.secret }}
                defaultMode: 288
{{- end }}
