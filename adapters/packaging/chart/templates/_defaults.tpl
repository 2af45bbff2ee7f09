{{- /*
`helm upgrade --reuse-values` takes the values.yaml of the installed chart, not of this one.
So a value that an earlier release lacks may be absent, and has its default in a template.
*/}}

{{- define "tenure.isEnabled" -}}
{{ if ne (toString .Values.enabled) "false" }}true{{ end }}
{{- end }}

{{- define "tenure.hasRules" -}}
{{ if dig "prometheusRule" .Values.monitoring.serviceMonitor .Values.monitoring }}true{{ end }}
{{- end }}

{{- define "tenure.podSecurity" -}}
runAsNonRoot: true
{{- if not .Values.openshift }}
runAsUser: 7600
runAsGroup: 7600
# The group that may write the volume and read the secret.
fsGroup: 7600
{{- end }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{- define "tenure.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}

{{- define "tenure.affinity" -}}
podAntiAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    - topologyKey: kubernetes.io/hostname
      labelSelector:
        matchLabels:
          {{- include "tenure.selector" . | nindent 10 }}
{{- end }}

{{- /* TLS to the servers, waits of a day, and each client on one server. Both controllers pass WebSockets by default. */}}
{{- define "tenure.ingressAnnotations" -}}
nginx.ingress.kubernetes.io/backend-protocol: HTTPS
nginx.ingress.kubernetes.io/proxy-read-timeout: "86400"
nginx.ingress.kubernetes.io/proxy-send-timeout: "86400"
nginx.ingress.kubernetes.io/upstream-hash-by: $remote_addr
haproxy.org/server-ssl: "true"
haproxy.org/timeout-server: 86400s
haproxy.org/load-balance: source
# Otherwise a client that has hung up could still get its lock.
haproxy.org/abortonclose: "true"
{{- end }}
