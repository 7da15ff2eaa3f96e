{{- $topic := "millrace-helm-test" }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "helm.sh/hook-output-log-policy" "hook-failed" -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "millrace.name" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  {{- include "millrace.jobMarks" (list . "test" $hook) | nindent 2 }}
spec:
  {{- include "millrace.clientPod" (list . false) | nindent 2 }}
  activeDeadlineSeconds: 240
  # The image has no shell, so each command is a container. The records are the lines of a file that holds no secret.
  initContainers:
    - name: status
      {{- include "millrace.clientStep" . | nindent 6 }}
      args: [cluster, status, --wait=1m, "--broker={{ include "millrace.serviceHost" . }}"]
    - name: create
      {{- include "millrace.clientStep" . | nindent 6 }}
      args: [topic, create, {{ $topic }}, --if-not-exists, --config=cleanup.policy=delete, --config=retention.ms=3600000]
    - name: produce
      {{- include "millrace.clientStep" . | nindent 6 }}
      args: [produce, {{ $topic }}, --file=/etc/millrace/config/client.properties]
    - name: consume
      {{- include "millrace.clientStep" . | nindent 6 }}
      args: [consume, {{ $topic }}, --follow, --count=2]
  containers:
    - name: delete
      {{- include "millrace.clientStep" . | nindent 6 }}
      args: [topic, delete, {{ $topic }}]
