{{- define "tenure.selector" -}}
app.kubernetes.io/name: tenure
{{- end }}

{{- define "tenure.configName" -}}
{{ ternary "restored" "tenure" .Values.restored }}
{{- end }}

{{- /* The address of a pod without its port. Takes the namespace and the ordinal. */}}
{{- define "tenure.host" -}}
tenure-{{ .ordinal }}.members.{{ .namespace }}.svc
{{- end }}

{{- define "tenure.podSecurity" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 7600
  runAsGroup: 7600
  # The group that may write the volume and read the secret.
  fsGroup: 7600
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "tenure.containerSecurity" -}}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}
