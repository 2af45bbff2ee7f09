{{- if include "tenure.isEnabled" . -}}
{{- $needsAccount := false }}
{{- range .Values.issuers }}
{{- $needsAccount = or $needsAccount .serviceAccount }}
{{- end }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "tenure.configName" .) }}
{{- if and $installed (ne (len $installed.data) (int .Values.size)) }}
{{- fail (printf "this cluster has %d servers, and `size` adds and removes no member: set size=%[1]d, or restore a backup into a new installation" (len $installed.data)) }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" "tenure") | nindent 2 }}
spec:
  serviceName: members
  # The number of servers in the ConfigMap. Scaling adds and removes no member.
  replicas: {{ .Values.size }}
  # No server becomes ready alone.
  podManagementPolicy: Parallel
  updateStrategy:
    {{- if .Values.maintenance }}
    type: OnDelete
    {{- else }}
    type: RollingUpdate
    # Server-side apply removes only what it has set, and OnDelete is refused beside this field.
    rollingUpdate: { partition: 0 }
    {{- end }}
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
  template:
    metadata:
      {{- /* A change of the servers' files replaces the pods. */}}
      {{- $checksum := dict "checksum/config" (include (print .Template.BasePath "/config.yaml") . | sha256sum) }}
      {{- include "tenure.podMetadata" (dict "root" . "name" "tenure" "annotations" $checksum) | nindent 6 }}
    spec:
      {{- include "tenure.podSettings" . | nindent 6 }}
      affinity:
        {{- include "tenure.overlay" (list (include "tenure.affinity" . | fromYaml) .Values.affinity) | nindent 8 }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels:
              {{- include "tenure.selector" . | nindent 14 }}
      containers:
        - name: tenure
          {{- include "tenure.containerSettings" . | nindent 10 }}
          {{- if .Values.maintenance }}
          command: {{ include "tenure.idleCommand" . }}
          {{- else }}
          {{- if and (eq (int .Values.size) 1) (not .Values.home) (not .Values.restored) }}
          # A single server needs --bootstrap at its first start, and refuses it later.
          command: ["sh", "-c", '[ -e /var/lib/tenure/data/superblock ] || set -- "$@" --bootstrap; exec tenure "$@"', "sh"]
          {{- else }}
          command: ["tenure"]
          {{- end }}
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
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
          volumeMounts:
            - { name: data, mountPath: /var/lib/tenure }
            - { name: config, mountPath: /etc/tenure/config, readOnly: true }
            - { name: key, mountPath: /etc/tenure/key, readOnly: true }
            {{- if .Values.tlsSecret }}
            - { name: tls, mountPath: /etc/tenure/tls, readOnly: true }
            {{- end }}
            {{- if .Values.issuerSecret }}
            - { name: issuer, mountPath: /etc/tenure/issuer, readOnly: true }
            {{- end }}
            {{- if $needsAccount }}
            - { name: account, mountPath: /etc/tenure/account, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ include "tenure.configName" . }}
        - name: key
          secret:
            secretName: {{ quote .Values.tokenKeySecret }}
            defaultMode: 288 # 0440, in a form that YAML 1.1 and 1.2 read alike
        {{- with .Values.tlsSecret }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
        {{- end }}
        {{- with .Values.issuerSecret }}
        - name: issuer
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
        {{- end }}
        {{- if $needsAccount }}
        - name: account
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
        {{- end }}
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
{{- end }}
