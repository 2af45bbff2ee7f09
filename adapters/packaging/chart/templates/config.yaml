{{- if include "tenure.isEnabled" . -}}
{{- $namespace := .Release.Namespace }}
{{- $service := printf "tenure.%s" $namespace }}
{{- $names := list "tenure" $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service .Values.clusterDomain) }}
{{- $hasList := not (or .Values.home .Values.restored) }}
{{- $ordinals := until (int .Values.size) -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tenure.metadata" (dict "root" . "name" (include "tenure.configName" .)) | nindent 2 }}
# Each pod has its own file, since a pod that has lost its volume returns under a new id.
# `bind` lets a server listen before its own name resolves. In a cluster with only IPv6, write "::".
data:
  {{- range $ordinal := $ordinals }}
  tenure-{{ $ordinal }}.toml: |
    {{- if $hasList }}
    cluster = {{ quote $namespace }}
    id = {{ add1 $ordinal }}
    {{- end }}
    data = "/var/lib/tenure/data"
    token_key = "/etc/tenure/key/token.key"
    {{- if $.Values.tlsSecret }}
    tls = "/etc/tenure/tls"
    {{- end }}
    bind = {{ quote $.Values.bind }}
    names = {{ concat $names $.Values.names | toJson | replace "," ", " }}
    {{- if $hasList }}
    [members]
    {{- range $ordinals }}
    {{- $host := include "tenure.host" (dict "ordinal" . "namespace" $namespace) }}
    {{ add1 . }} = { http = "{{ $host }}:7600", client = "{{ $host }}:7601", peer = "{{ $host }}:7602" }
    {{- end }}
    {{- else }}
    {{- $host := include "tenure.host" (dict "ordinal" $ordinal "namespace" $namespace) }}
    [listen]
    http = "{{ $host }}:7600"
    client = "{{ $host }}:7601"
    peer = "{{ $host }}:7602"
    {{- if not $.Values.restored }}
    [join]
    addresses = ["tenure.{{ $.Values.home }}.svc:7600"]
    token_file = "/etc/tenure/key/invitation"
    {{- else if gt $ordinal 0 }}
    [join]
    addresses = ["{{ $service }}.svc:7600"]
    id = {{ add1 $ordinal }}
    {{- end }}
    {{- end }}
    {{- range $.Values.issuers }}
    {{- $files := dict }}
    {{- if .serviceAccount }}
    {{- $files = dict "caFile" "account/ca.crt" "tokenFile" "account/token" }}
    {{- end }}
    {{- range $key, $file := omit . "url" "serviceAccount" }}
    {{- $_ := required (printf "an issuer has %s: set issuerSecret to the secret with that file" $key) $.Values.issuerSecret }}
    {{- $_ = set $files $key (print "issuer/" $file) }}
    {{- end }}
    [[issuer]]
    url = {{ quote .url }}
    {{- range $key, $file := $files }}
    {{ snakecase $key }} = "/etc/tenure/{{ $file }}"
    {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
