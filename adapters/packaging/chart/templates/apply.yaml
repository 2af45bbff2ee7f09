{{- define "tenure.applyPod" -}}
metadata:
  {{- $checksum := dict "checksum/file" (sha256sum .Values.apply.file) }}
  {{- include "tenure.podMetadata" (dict "root" . "name" "tenure-apply" "annotations" $checksum) | nindent 2 }}
spec:
  restartPolicy: Never
  {{- include "tenure.jobPodSettings" . | nindent 2 }}
  containers:
    - name: apply
      command: ["tenure"]
      args:
        - apply
        - /etc/tenure/apply/cluster.toml
        - --root=/etc/tenure/key
        - --endpoints=tenure.{{ .Release.Namespace }}.svc:7601
        - --patience=2m
        {{- if .Values.apply.prune }}
        - --prune
        {{- end }}
      {{- include "tenure.containerSettings" . | nindent 6 }}
      volumeMounts:
        - { name: file, mountPath: /etc/tenure/apply, readOnly: true }
        - { name: key, mountPath: /etc/tenure/key, readOnly: true }
  volumes:
    # A pod of an earlier job, which may have other options, cannot get a later file.
    - name: file
      configMap:
        name: {{ include "tenure.applyFileName" . }}
    - name: key
      secret:
        secretName: {{ quote .Values.tokenKeySecret }}
        defaultMode: 288
{{- end }}

{{- define "tenure.applyFileName" -}}
tenure-apply-{{ sha256sum .Values.apply.file | trunc 10 }}
{{- end }}

{{- if and (include "tenure.isEnabled" .) (.Values.apply).file (not .Values.maintenance) -}}
{{- if .Values.home }}
{{- fail "one file configures all groups: set apply.file only in the release of home" }}
{{- end }}
{{- $pod := include "tenure.applyPod" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" (include "tenure.applyFileName" .)) | nindent 2 }}
data:
  cluster.toml: {{ quote .Values.apply.file }}
---
# A hook would block the upgrades that repair a cluster. The pod of a job cannot change, so it determines the name.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" (printf "tenure-apply-%.10s" (sha256sum $pod))) | nindent 2 }}
spec:
  # About half an hour, for the servers to start or to finish their upgrade.
  backoffLimit: 10
  template:
    {{- $pod | nindent 4 }}
{{- end }}
