{{- define "tenure.selector" -}}
app.kubernetes.io/name: tenure
{{- end }}

{{- define "tenure.configName" -}}
{{ ternary "restored" "tenure" .Values.restored }}
{{- end }}

{{- /* The address of a pod without its port. Takes the namespace and the ordinal. */}}
{{- define "tenure.host" -}}
tenure-{{ .ordinal }}.members.{{ .namespace }}.svc
{{- end }}

{{- /* Takes a list of maps. A field of a later one replaces that field as a whole, also by false or {}. */}}
{{- define "tenure.overlay" -}}
{{- $result := dict }}
{{- range . }}
{{- range $key, $value := . }}
{{- $_ := set $result $key $value }}
{{- end }}
{{- end }}
{{- toYaml $result }}
{{- end }}

{{- /* The metadata of an object. Takes `root`, `name`, and optionally `labels`, `annotations` and `isClusterWide`. */}}
{{- define "tenure.metadata" -}}
name: {{ .name }}
{{- if not .isClusterWide }}
namespace: {{ quote .root.Release.Namespace }}
{{- end }}
{{- if or .root.Values.commonLabels .labels }}
labels:
  {{- include "tenure.overlay" (list .root.Values.commonLabels .labels) | nindent 2 }}
{{- end }}
{{- if or .root.Values.commonAnnotations .annotations }}
annotations:
  {{- include "tenure.overlay" (list .root.Values.commonAnnotations .annotations) | nindent 2 }}
{{- end }}
{{- end }}

{{- /* The metadata of a pod. Takes `root`, the `name` that selects it, and optionally its own `annotations`. */}}
{{- define "tenure.podMetadata" -}}
{{- $values := .root.Values -}}
labels:
  {{- include "tenure.overlay" (list $values.commonLabels $values.podLabels (dict "app.kubernetes.io/name" .name)) | nindent 2 }}
annotations:
  {{- include "tenure.overlay" (list $values.podAnnotations .annotations) | nindent 2 }}
{{- end }}

{{- define "tenure.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
securityContext:
  {{- include "tenure.overlay" (list (include "tenure.podSecurity" . | fromYaml) .Values.podSecurityContext) | nindent 2 }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "tenure.jobPodSettings" -}}
{{ include "tenure.podSettings" . }}
{{- with (.Values.affinity).nodeAffinity }}
affinity:
  nodeAffinity: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "tenure.containerSettings" -}}
image: {{ .Values.image }}
{{- with .Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
resources:
  {{- toYaml .Values.resources | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- include "tenure.overlay" (list (include "tenure.containerSecurity" . | fromYaml) .Values.containerSecurityContext) | nindent 2 }}
{{- end }}

{{- /* Process 1 ignores SIGTERM unless it has a handler. */}}
{{- define "tenure.idleCommand" -}}
["sh", "-c", "trap exit TERM; sleep infinity & wait"]
{{- end }}
