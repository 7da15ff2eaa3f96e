{{/* What all Pods share. Service links are off because MILLRACE_PORT and the like would be read as settings. */}}
{{- define "millrace.pod" -}}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "millrace.container" -}}
image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The broker's container, without its command, ports and probes. The container for maintenance is the same. */}}
{{- define "millrace.brokerContainer" -}}
{{ include "millrace.container" . }}
resources: {{ toJson .Values.resources }}
env:
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
  - {name: MILLRACE_CLIENT_CONFIG, value: /etc/millrace/config/client.properties}
  {{- with ((.Values.resources).limits).memory }}
  - {name: GOMEMLIMIT, value: {{ include "millrace.goMemoryLimit" . }}}
  {{- end }}
  {{- range .Values.extraEnv }}
  - {{ toJson . }}
  {{- end }}
{{- with .Values.tiering.credentialsSecret }}
envFrom: [{secretRef: {name: {{ quote . }}}}]
{{- end }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: config, mountPath: /etc/millrace/config, readOnly: true}
  - {name: secret, mountPath: /etc/millrace/secret, readOnly: true}
  {{- if include "millrace.tlsSecret" . }}
  - {name: tls, mountPath: /etc/millrace/tls, readOnly: true}
  {{- end }}
  {{- if .Values.auth.clientCASecret }}
  - {name: client-ca, mountPath: /etc/millrace/client-ca, readOnly: true}
  {{- end }}
  {{- if .Values.racks.enabled }}
  - {name: rack, mountPath: /etc/millrace/rack, readOnly: true}
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/*
A container that runs one short command. It has a limit for the CPU because a quota on limits refuses any Pod without one. The
default stands here because `helm upgrade --reuse-values` does not see keys that are new in values.yaml.
*/}}
{{- define "millrace.step" -}}
{{ include "millrace.container" . }}
{{- with (.Values.jobs).resources }}
resources: {{ toJson . }}
{{- else }}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {cpu: 500m, memory: 512Mi}
{{- end }}
{{- end }}

{{/* Takes the root, a component and annotations, and returns the labels and annotations of a Job or its Pod. The chart's own win. */}}
{{- define "millrace.jobMarks" -}}
{{- $ := first . }}{{ $jobs := $.Values.jobs | default dict }}
{{- $labels := dict "app.kubernetes.io/component" (index . 1) "app.kubernetes.io/managed-by" $.Release.Service -}}
labels: {{ merge $labels (include "millrace.releaseLabels" $ | fromYaml) ($jobs.labels | default dict) | toJson }}
annotations: {{ merge (index . 2) ($jobs.annotations | default dict) | toJson }}
{{- end }}

{{/* A step that connects to the cluster as its administrator. More mounts may follow. */}}
{{- define "millrace.clientStep" -}}
{{ include "millrace.step" . }}
env: [{name: MILLRACE_CLIENT_CONFIG, value: /etc/millrace/config/client.properties}]
volumeMounts:
  - {name: config, mountPath: /etc/millrace/config, readOnly: true}
  {{- if .Values.auth.enabled }}
  - {name: secret, mountPath: /etc/millrace/secret, readOnly: true}
  {{- end }}
  {{- if include "millrace.tlsSecret" . }}
  - {name: tls, mountPath: /etc/millrace/tls, readOnly: true}
  {{- end }}
{{- end }}

{{/*
The Pod of such steps; more volumes may follow. It takes the root, and whether the volumes are optional: some tools run the hooks of
an upgrade also before the first install, when there are none yet.
*/}}
{{- define "millrace.clientPod" -}}
{{- $ := first . }}{{ $optional := last . -}}
{{ include "millrace.pod" $ }}
restartPolicy: Never
automountServiceAccountToken: false
volumes:
  - name: config
    configMap: {name: {{ include "millrace.name" $ }}, optional: {{ $optional }}}
  {{- if $.Values.auth.enabled }}
  - name: secret
    secret:
      secretName: {{ include "millrace.secret" $ | quote }}
      items: [{key: admin-password, path: admin-password}]
      optional: {{ $optional }}
  {{- end }}
  {{- with include "millrace.tlsSecret" $ }}
  - name: tls
    secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}], optional: {{ $optional }}}
  {{- end }}
{{- end }}

{{/* Takes the root, a name, the events, a weight and the number of retries. The Pod's spec follows. */}}
{{- define "millrace.hookJob" -}}
{{- $ := first . }}
{{- $hook := dict "helm.sh/hook" (index . 2) "helm.sh/hook-weight" (index . 3 | toString)
  "helm.sh/hook-delete-policy" "before-hook-creation" "helm.sh/hook-output-log-policy" "hook-failed" -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "millrace.name" $ }}-{{ index . 1 }}
  namespace: {{ $.Release.Namespace | quote }}
  {{- include "millrace.jobMarks" (list $ (index . 1) $hook) | nindent 2 }}
spec:
  backoffLimit: {{ index . 4 }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- include "millrace.jobMarks" (list $ (index . 1) dict) | nindent 6 }}
{{- end }}

{{/* The brokers' affinity, as JSON. A spread constraint alone would accept two Pods on a host once every host has one. */}}
{{- define "millrace.affinity" -}}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- if eq .Values.spread "required" }}
  {{- $apart := $affinity.podAntiAffinity | default dict }}{{ $key := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- $brokers := dict "matchLabels" (include "millrace.brokerLabels" . | fromYaml) }}
  {{- $terms := append (get $apart $key | default list) (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $brokers) }}
  {{- $_ := set $affinity "podAntiAffinity" (set $apart $key $terms) }}
{{- end }}
{{- toJson $affinity }}
{{- end }}
