{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: tenure
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson .Values.monitoring.labels }}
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
        - { targetLabel: job, replacement: "tenure/{{ .Release.Namespace }}" }
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if .Values.monitoring.prometheusRule }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: tenure
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
