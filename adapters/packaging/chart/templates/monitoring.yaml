{{- if include "tenure.isEnabled" . -}}
{{- $job := print "tenure/" .Release.Namespace }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" "tenure" "labels" .Values.monitoring.labels) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
      app.kubernetes.io/component: members
  endpoints:
    - port: https
      scheme: https
      tlsConfig:
        # The certificates do not have the addresses of pods.
        serverName: tenure.internal
        ca:
          secret: { name: {{ quote .Values.monitoring.secret }}, key: ca.crt }
      authorization:
        credentials: { name: {{ quote .Values.monitoring.secret }}, key: api-key }
      # The rules compare the servers of a job, and follow each server through its restarts.
      relabelings:
        - { targetLabel: job, replacement: {{ quote $job }} }
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if include "tenure.hasRules" . }}
{{- $rules := .Files.Get "alerts.yml" | fromYaml }}
{{- $matcher := printf "job=%q" $job }}
{{- range $rules.groups }}
{{- range .rules }}
  {{- /* Only the ServiceMonitor tells which job is this release's. Without it, the rules cover all jobs. */}}
  {{- if $.Values.monitoring.serviceMonitor }}
    {{- $expr := regexReplaceAll `\btenure_\w+` .expr (printf "${0}{%s}" $matcher) }}
    {{- $_ := set . "expr" ($expr | replace "}{" "," | replace `job=~"tenure.*"` $matcher) }}
    {{- /* An aggregation drops the labels of the targets, and targets that have vanished have none. */}}
    {{- $_ := set .labels "namespace" $.Release.Namespace }}
  {{- end }}
  {{- $_ := set . "labels" (include "tenure.overlay" (list .labels $.Values.monitoring.alertLabels) | fromYaml) }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" "tenure" "labels" .Values.monitoring.labels) | nindent 2 }}
spec:
  {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- end }}
