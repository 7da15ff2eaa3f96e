{{- $external := .Values.external }}{{ $name := include "millrace.name" . }}
{{- if $external.type }}
{{- /* Number -1 is the Service to bootstrap from. */}}
{{- range $i := untilStep -1 (int .Values.replicas) 1 }}
{{- $suffix := ternary "" (print "-" $i) (lt $i 0) }}
{{- $annotations := $external.annotations | default dict | deepCopy }}
{{- if and $external.domain (eq $external.type "LoadBalancer") }}
  {{- $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (print $name $suffix "." $external.domain) }}
{{- end }}
{{- if and $external.nodes (ge $i 0) (lt $i (len $external.nodes)) }}
  {{- $annotations = mergeOverwrite $annotations ((index $external.nodes $i).annotations | default dict) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "millrace.metadata" (list $ (print $suffix "-external")) | nindent 2 }}
  annotations: {{ toJson $annotations }}
spec:
  type: {{ $external.type }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if ge $i 0 }}
  publishNotReadyAddresses: true # A node may lead some partitions while others catch up.
  {{- end }}
  selector:
    {{- include "millrace.brokerLabels" $ | nindent 4 }}
    {{- if ge $i 0 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $i }}
    {{- end }}
  ports:
    - name: kafka
      port: 9094
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.nodePort 1 $i }}
      {{- end }}
    {{- if $.Values.auth.clientCASecret }}
    - name: kafka-mtls
      port: 9096
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.nodePort 101 $i }}
      {{- end }}
    {{- end }}
    {{- if and $.Values.mqtt.enabled (lt $i 0) }}
    - {name: mqtt, port: {{ include "millrace.mqttPort" $ }}}
    {{- end }}
{{- end }}
{{- end }}
