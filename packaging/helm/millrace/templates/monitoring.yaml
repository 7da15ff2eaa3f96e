{{- $monitoring := .Values.monitoring }}
{{- if $monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "millrace.metadata" (list . "") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  jobLabel: app.kubernetes.io/name # The alerts and the dashboard expect job="millrace".
  selector:
    matchLabels:
      {{- include "millrace.releaseLabels" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: admin
      scheme: {{ include "millrace.adminScheme" . }}
      authorization:
        credentials: {name: {{ include "millrace.secret" . | quote }}, key: admin-token}
      {{- with include "millrace.tlsSecret" . }}
      tlsConfig:
        serverName: {{ include "millrace.serviceHost" $ }}
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
      {{- end }}
      # A Pod's address changes at every restart, but its name does not.
      relabelings:
        - {action: replace, sourceLabels: [namespace, pod], separator: /, targetLabel: instance}
        {{- if or $monitoring.strimziLabels $monitoring.jmxRules }}
        - {action: replace, sourceLabels: [pod], targetLabel: kubernetes_pod_name}
        - {action: replace, replacement: {{ include "millrace.name" . | quote }}, targetLabel: strimzi_io_cluster}
        - {action: replace, replacement: {{ include "millrace.name" . }}-kafka, targetLabel: strimzi_io_name}
        {{- end }}
{{- end }}
{{- if $monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "millrace.metadata" (list . "") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
{{- if $monitoring.jmxRules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "millrace.metadata" (list . "-jmx") | nindent 2 }}
    {{- with $monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/jmx-rules.yml" | nindent 2 }}
{{- end }}
{{- if $monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "millrace.metadata" (list . "-dashboard") | nindent 2 }}
    grafana_dashboard: "1"
data:
  millrace.json: {{ .Files.Get "files/grafana.json" | toJson }}
{{- end }}
