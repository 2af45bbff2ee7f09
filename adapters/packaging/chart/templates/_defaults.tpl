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

{{- /*
TLS to the servers, waits of a day, and the choice of a server as in docs/operate/load-balancers.md.
Both controllers pass WebSockets by default.
*/}}
{{- define "tenure.ingressAnnotations" -}}
haproxy.org/server-ssl: "true"
haproxy.org/timeout-server: 86400s
# Otherwise a client that has hung up could still get its lock.
haproxy.org/abortonclose: "true"
# The readiness probe is slower, and does not run on a node that has vanished.
haproxy.org/check-http: /readyz
haproxy.org/check-interval: 500ms
# This annotation takes no expression. The snippet overrides it, if the controller allows snippets.
haproxy.org/load-balance: source
{{- $own := include "tenure.overlay" (list .Values.ingress.annotations (.Values.service).annotations) | fromYaml }}
{{- if not (hasKey $own "haproxy.org/load-balance") }}
haproxy.org/backend-config-snippet: |
  http-request set-var(txn.key) src_port
  http-request set-var(txn.key) req.fhdr(idempotency-key) if { req.fhdr(idempotency-key) -m found }
  balance hash var(txn.key)
  hash-type consistent
  timeout connect 1s
  option redispatch 1
{{- end }}
nginx.ingress.kubernetes.io/backend-protocol: HTTPS
nginx.ingress.kubernetes.io/proxy-connect-timeout: "1"
nginx.ingress.kubernetes.io/proxy-read-timeout: "86400"
nginx.ingress.kubernetes.io/proxy-send-timeout: "86400"
nginx.ingress.kubernetes.io/upstream-hash-by: $connection
{{- end }}
