{{- if include "tenure.isEnabled" . -}}
# The names by which servers find each other.
apiVersion: v1
kind: Service
metadata:
  {{- $labels := set (include "tenure.selector" . | fromYaml) "app.kubernetes.io/component" "members" }}
  {{- include "tenure.metadata" (dict "root" . "name" "members" "labels" $labels) | nindent 2 }}
spec:
  clusterIP: None
  # A server is ready only after it has reached others.
  publishNotReadyAddresses: true
  selector:
    {{- include "tenure.selector" . | nindent 4 }}
  ports:
    - { name: https, port: 7600 }
    - { name: native, port: 7601 }
    - { name: peer, port: 7602 }
---
# The address for clients. It leads to ready servers.
apiVersion: v1
kind: Service
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" "tenure" "annotations" (.Values.service).annotations) | nindent 2 }}
spec:
  {{- with (.Values.service).type }}
  type: {{ . }}
  {{- end }}
  {{- with (.Values.service).loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "tenure.selector" . | nindent 4 }}
  ports:
    - { name: https, port: 7600 }
    - { name: native, port: 7601 }
{{- end }}
