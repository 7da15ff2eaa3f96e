apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "millrace.metadata" (list . "") | nindent 2 }}
data:
  client.properties: |
    {{- include "millrace.clientProperties" . | nindent 4 }}
  {{- range $i := until (int .Values.replicas) }}
  {{ include "millrace.name" $ }}-{{ $i }}.properties: |
    {{- include "millrace.brokerProperties" (list $ $i) | trim | nindent 4 }}
  {{- end }}
  {{- range .Values.maintenance }}
  {{ include "millrace.name" $ }}-{{ int . }}.maintenance: "true"
  {{- end }}
  {{- with .Values.apply.resources }}
  resources.json: {{ dict "apiVersion" "v1" "kind" "List" "items" . | toPrettyJson | quote }}
  {{- end }}
