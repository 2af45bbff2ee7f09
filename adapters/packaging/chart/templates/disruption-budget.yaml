apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tenure
  namespace: {{ quote .Release.Namespace }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
