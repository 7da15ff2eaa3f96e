{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $mqtt := "" }}{{ if .Values.mqtt.enabled }}{{ $mqtt = printf ", {port: %s}" (include "millrace.mqttPort" .) }}{{ end }}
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
      ports: [{port: 9092}{{ if .Values.auth.clientCASecret }}, {port: 9095}{{ end }}{{ $mqtt }}]
    {{- /* A rule with an empty list would admit everybody. */}}
    {{- with $policy.admin }}
    - from: {{ toJson . }}
      ports: [{port: 9644}]
    {{- end }}
    {{- if .Values.external.type }}
    - ports: [{port: 9094}{{ if .Values.auth.clientCASecret }}, {port: 9096}{{ end }}{{ $mqtt }}]
    {{- end }}
{{- end }}
