{{- define "millrace.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-millrace") (contains "millrace" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name -}}
{{- end }}

{{- define "millrace.releaseLabels" -}}
app.kubernetes.io/name: millrace
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "millrace.brokerLabels" -}}
{{ include "millrace.releaseLabels" . }}
app.kubernetes.io/component: broker
{{- end }}

{{/* Takes the root and a suffix for the name. */}}
{{- define "millrace.metadata" -}}
{{- $ := first . -}}
name: {{ include "millrace.name" $ }}{{ last . }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "millrace.releaseLabels" $ | nindent 2 }}
  app.kubernetes.io/managed-by: {{ $.Release.Service }}
{{- end }}

{{- define "millrace.serviceHost" -}}
{{ include "millrace.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "millrace.nodesDomain" -}}
{{ include "millrace.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Takes the root and a Pod's number. */}}
{{- define "millrace.podHost" -}}
{{ include "millrace.name" (first .) }}-{{ last . }}.{{ include "millrace.nodesDomain" (first .) }}
{{- end }}

{{/* Takes the root, a count and a port, and lists the addresses of the first Pods. */}}
{{- define "millrace.addresses" -}}
{{- range $i := until (int (index . 1)) -}}
{{ if $i }},{{ end }}{{ include "millrace.podHost" (list (first $) $i) }}:{{ last $ }}
{{- end }}
{{- end }}

{{/* Takes the root and a Pod's number. It is empty if the Pod is to advertise the address of its host. */}}
{{- define "millrace.externalHost" -}}
{{- $ := first . }}{{ $i := last . }}{{ $external := $.Values.external -}}
{{- if and $external.nodes (lt $i (len $external.nodes)) (index $external.nodes $i).host -}}
{{ (index $external.nodes $i).host }}
{{- else if $external.domain -}}
{{ include "millrace.name" $ }}-{{ $i }}.{{ $external.domain }}
{{- end -}}
{{- end }}

{{- define "millrace.secret" -}}
{{ .Values.existingSecret | default (include "millrace.name" .) }}
{{- end }}

{{/* Empty without TLS. */}}
{{- define "millrace.tlsSecret" -}}
{{- if .Values.tls.secretName }}{{ .Values.tls.secretName }}
{{- else if .Values.tls.certManager.issuerRef }}{{ include "millrace.name" . }}-tls
{{- end -}}
{{- end }}

{{- define "millrace.protocol" -}}
{{ if .Values.auth.enabled }}SASL_{{ end }}{{ if include "millrace.tlsSecret" . }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{- define "millrace.adminScheme" -}}
{{ if include "millrace.tlsSecret" . }}https{{ else }}http{{ end }}
{{- end }}

{{- define "millrace.mqttPort" -}}
{{ if include "millrace.tlsSecret" . }}8883{{ else }}1883{{ end }}
{{- end }}
