{{- if and (include "tenure.isEnabled" .) .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" "tenure") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 7600 }, { port: 7601 }, { port: 7602 }]
      from:
        - podSelector:
            matchLabels:
              {{- include "tenure.selector" . | nindent 14 }}
    - ports: [{ port: 7600 }, { port: 7601 }]
      {{- with .Values.networkPolicy.clients }}
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: tenure-backup
        {{- if ($.Values.apply).file }}
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: tenure-apply
        {{- end }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
