# The names by which servers find each other.
apiVersion: v1
kind: Service
metadata:
  name: members
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "tenure.selector" . | nindent 4 }}
    app.kubernetes.io/component: members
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
  name: tenure
  namespace: {{ quote .Release.Namespace }}
spec:
  selector:
    {{- include "tenure.selector" . | nindent 4 }}
  ports:
    - { name: https, port: 7600 }
    - { name: native, port: 7601 }
