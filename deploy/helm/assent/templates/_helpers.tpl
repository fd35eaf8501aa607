{{- define "assent.labels" -}}
app.kubernetes.io/name: assent
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* A value that may be a number.  Helm reads those of a file as floats, and prints 20270108 as 2.0270108e+07. */}}
{{- define "assent.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else if not (kindIs "invalid" .) }}{{ toJson . }}{{ end }}
{{- end }}

{{- define "assent.image" -}}
{{ .Values.image.repository }}:{{ include "assent.text" .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- /* The installed StatefulSet as JSON; empty at the installation and under `helm template`. */}}
{{- define "assent.installed" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | toJson }}
{{- end }}

{{- /* The founding members.  The list identifies the cluster, so it never changes; later pods join.
       Kubernetes fills in $(...). */}}
{{- define "assent.cluster" -}}
{{- $founders := int (.Values.initialReplicas | default .Values.replicas) }}
{{- with include "assent.installed" . | fromJson }}
{{- range (index .spec.template.spec.containers 0).env }}
{{- if eq .name "ASSENT_CLUSTER" }}
{{- $founders = len (splitList "," .value) }}
{{- end }}
{{- end }}
{{- end }}
{{- if gt $founders (int .Values.replicas) }}
{{- fail "replicas cannot be less than at the installation" }}
{{- end }}
{{- range $i := untilStep 1 (int (add $founders 1)) 1 -}}
{{ if gt $i 1 }},{{ end }}{{ $i }}={{ $.Release.Name }}-{{ $i }}.{{ $.Release.Name }}-nodes.$(POD_NAMESPACE).svc:9081
{{- end }}
{{- end }}

{{- /* Not empty: an API server is there, so this is no `helm template`, whose output would run a hook at once. */}}
{{- define "assent.connected" -}}
{{ if lookup "apps/v1" "StatefulSet" .Release.Namespace "" | empty | not }}true{{ end }}
{{- end }}

{{- /* Not empty: clients need a certificate. */}}
{{- define "assent.mutual" -}}
{{ if index .Values.options "tls-client-ca-file" }}true{{ end }}
{{- end }}

{{- /* The kubelet has no client certificate.  A probe verifies no name, and must not depend on DNS. */}}
{{- define "assent.probe" -}}
{{- if .mutual -}}
exec: {command: [assentctl, --endpoints, "localhost:8080", ready, {{ eq .path "/livez" | ternary "--live" "--probe" }}]}
{{- else -}}
httpGet: {path: {{ .path }}, port: http, scheme: {{ .insecure | ternary "HTTP" "HTTPS" }}}
{{- end }}
{{- end }}

{{- define "assent.monitoringSecret" -}}
{{ .Values.token.monitoringSecret | default (printf "%s-monitoring" .Release.Name) }}
{{- end }}
