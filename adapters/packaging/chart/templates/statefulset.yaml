{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "tenure.configName" .) }}
{{- if and $installed (ne (len $installed.data) (int .Values.size)) }}
{{- fail (printf "this cluster has %d servers, and `size` adds and removes no member: set size=%[1]d, or restore a backup into a new installation" (len $installed.data)) }}
{{- end }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace "tenure" }}
{{- $isRolling := and .Values.rollout.automatic (not .Values.maintenance) }}
{{- if and $set $isRolling (lt (int $set.status.readyReplicas) (int .Values.size)) }}
{{- if not (lookup "admissionregistration.k8s.io/v1" "ValidatingAdmissionPolicyBinding" "" (print "tenure-rollout-" .Release.Namespace)) }}
{{- fail "a pod is not ready, and Helm would begin the update before it creates the policy that protects the majority: wait until all pods are ready, or set rollout.automatic=false" }}
{{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tenure
  namespace: {{ quote .Release.Namespace }}
spec:
  serviceName: members
  # The number of servers in the ConfigMap. Scaling adds and removes no member.
  replicas: {{ .Values.size }}
  # No server becomes ready alone.
  podManagementPolicy: Parallel
  updateStrategy:
    {{- if $isRolling }}
    # Safe only with the ValidatingAdmissionPolicy.
    type: RollingUpdate
    # Server-side apply removes only what it has set, and OnDelete is refused beside this field.
    rollingUpdate: { partition: 0 }
    {{- else }}
    type: OnDelete
    {{- end }}
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "tenure.selector" . | nindent 8 }}
      annotations:
        # A change of the servers' files replaces the pods.
        checksum/config: {{ include (print .Template.BasePath "/config.yaml") . | sha256sum | quote }}
    spec:
      {{- include "tenure.podSecurity" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "tenure.selector" . | nindent 18 }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels:
              {{- include "tenure.selector" . | nindent 14 }}
      containers:
        - name: tenure
          image: {{ .Values.image }}
          {{- if .Values.maintenance }}
          # Process 1 ignores SIGTERM unless it has a handler.
          command: ["sh", "-c", "trap exit TERM; sleep infinity & wait"]
          {{- else }}
          command: ["tenure"]
          args: ["serve", "--config", "/etc/tenure/config/$(POD).toml"]
          # A server may read a long log before it answers.
          startupProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 150
          # It needs no majority, so the loss of other servers restarts no pod.
          livenessProbe:
            httpGet: { path: /healthz, port: https, scheme: HTTPS }
            timeoutSeconds: 5
          {{- end }}
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - { name: https, containerPort: 7600 }
            - { name: native, containerPort: 7601 }
            - { name: peer, containerPort: 7602 }
          # Kubernetes removes a pod from the service while it stops the pod, not before.
          # The pause keeps the server running until new clients go elsewhere.
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "5"]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          {{- include "tenure.containerSecurity" . | nindent 10 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/tenure }
            - { name: config, mountPath: /etc/tenure/config, readOnly: true }
            - { name: key, mountPath: /etc/tenure/key, readOnly: true }
      volumes:
        - name: config
          configMap:
            name: {{ include "tenure.configName" . }}
        - name: key
          secret:
            secretName: {{ quote .Values.tokenKeySecret }}
            defaultMode: 288 # 0440, in a form that YAML 1.1 and 1.2 read alike
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- if ne (int .Values.size) 3 }}
        # Kubernetes refuses a change of this, and so of the size. The manifests with three servers never had it.
        annotations:
          tenure-size: {{ quote .Values.size }}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
