{{- if and (include "tenure.isEnabled" .) (.Values.ingress).host -}}
{{- $ingress := .Values.ingress }}
{{- $annotations := include "tenure.overlay" (list (include "tenure.ingressAnnotations" . | fromYaml) $ingress.annotations) | fromYaml -}}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" "tenure" "annotations" $annotations) | nindent 2 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  # Always, because requests carry API keys.
  tls:
    - hosts: [{{ quote $ingress.host }}]
      {{- with $ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: tenure
                port: { name: https }
{{- end }}
