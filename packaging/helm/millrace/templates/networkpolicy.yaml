{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $brokers := dict "podSelector" (dict "matchLabels" (include "millrace.brokerLabels" . | fromYaml)) }}
{{- $release := dict "podSelector" (dict "matchLabels" (include "millrace.releaseLabels" . | fromYaml)) -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "millrace.metadata" (list . "") | nindent 2 }}
spec:
  podSelector: {{ toJson $brokers.podSelector }}
  policyTypes: [Ingress]
  ingress:
    - from: [{{ toJson $brokers }}]
      ports: [{port: 9093}]
    - from: {{ prepend $policy.clients $release | toJson }}
      ports: [{port: 9092}{{ if .Values.mqtt.enabled }}, {port: {{ include "millrace.mqttPort" . }}}{{ end }}]
    {{- /* A rule with an empty list would admit everybody. */}}
    {{- with $policy.admin }}
    - from: {{ toJson . }}
      ports: [{port: 9644}]
    {{- end }}
    {{- if .Values.external.type }}
    - ports: [{port: 9094}{{ if .Values.mqtt.enabled }}, {port: {{ include "millrace.mqttPort" . }}}{{ end }}]
    {{- end }}
{{- end }}
