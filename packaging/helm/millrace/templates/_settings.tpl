{{/* Takes the root and a Pod's number, and returns as YAML the settings that follow from the chart's other values. */}}
{{- define "millrace.ownSettings" -}}
{{- $ := first . }}{{ $i := last . }}{{ $values := $.Values -}}
{{- $host := include "millrace.podHost" . }}{{ $protocol := include "millrace.protocol" $ }}{{ $tls := include "millrace.tlsSecret" $ -}}
{{- $listeners := "INTERNAL://:9092,PEER://:9093" -}}
{{- $advertised := printf "INTERNAL://%s:9092,PEER://%s:9093" $host $host -}}
{{- $protocols := print "INTERNAL:" $protocol -}}
{{- $mutual := list }}
{{- if $values.auth.clientCASecret }}
  {{- $listeners = print $listeners ",MTLS://:9095" }}
  {{- $advertised = printf "%s,MTLS://%s:9095" $advertised $host }}
  {{- $mutual = list "MTLS" }}
{{- end }}
{{- with $values.external.type }}
  {{- $outside := include "millrace.externalHost" (list $ $i) | default "${pod:HOST_IP}" }}
  {{- if contains ":" $outside }}{{ $outside = printf "[%s]" $outside }}{{ end }}
  {{- $port := ternary (add $values.external.nodePort 1 $i) 9094 (eq . "NodePort") }}
  {{- $listeners = print $listeners ",EXTERNAL://:9094" }}
  {{- $advertised = printf "%s,EXTERNAL://%s:%d" $advertised $outside $port }}
  {{- $protocols = print $protocols ",EXTERNAL:" $protocol }}
  {{- if $mutual }}
    {{- $listeners = print $listeners ",EXTERNAL_MTLS://:9096" }}
    {{- $advertised = printf "%s,EXTERNAL_MTLS://%s:%d" $advertised $outside (ternary (add $port 100) 9096 (eq . "NodePort")) }}
    {{- $mutual = append $mutual "EXTERNAL_MTLS" }}
  {{- end }}
config.providers: pod
config.providers.pod.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
{{- end }}
{{- range $mutual }}
  {{- $protocols = printf "%s,%s:SSL" $protocols . }}
listener.name.{{ lower . }}.ssl.client.auth: required
listener.name.{{ lower . }}.ssl.truststore.type: PEM
listener.name.{{ lower . }}.ssl.truststore.location: /etc/millrace/client-ca/ca.crt
{{- end }}
listeners: {{ $listeners | quote }}
advertised.listeners: {{ $advertised | quote }}
listener.security.protocol.map: {{ $protocols | quote }}
log.dirs: /data/millrace
# Further nodes join through the first three, so scaling restarts none.
controller.quorum.bootstrap.servers: {{ include "millrace.addresses" (list $ (min $values.replicas 3) 9093) | quote }}
millrace.cluster.secret.file: /etc/millrace/secret/cluster.secret
millrace.admin.listen: {{ include "millrace.adminScheme" $ }}://:9644
millrace.admin.token.file: /etc/millrace/secret/admin-token
millrace.shutdown.wait.ms: {{ mul $values.shutdownWaitSeconds 1000 }}
{{- if $tls }}
ssl.keystore.type: PEM
ssl.keystore.key.file: /etc/millrace/tls/tls.key
ssl.keystore.certificate.chain.file: /etc/millrace/tls/tls.crt
{{- end }}
{{- if $values.auth.enabled }}
  {{- $principals := list "User:admin" }}
  {{- range $values.auth.superUsers }}{{ $principals = append $principals (print "User:" (trimPrefix "User:" .)) }}{{ end }}
millrace.bootstrap.admin.password.file: /etc/millrace/secret/admin-password
super.users: {{ join ";" $principals | quote }}
{{- if $values.auth.acls }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
{{- end }}
{{- end }}
{{- if $values.racks.enabled }}
broker.rack.file: /etc/millrace/rack/rack
{{- end }}
{{- if $values.mqtt.enabled }}
millrace.mqtt.listeners: "{{ if $tls }}mqtts://{{ end }}:{{ include "millrace.mqttPort" $ }}"
{{- end }}
{{- range $name, $value := pick $values.tiering "url" "region" "endpoint" }}
{{- if $value }}
millrace.tier.{{ $name }}: {{ $value | quote }}
{{- end }}
{{- end }}
{{- if $values.tiering.podRole }}
millrace.tier.credentials: instance
{{- end }}
{{- end }}

{{/*
Takes a dictionary, a name and a value, and stores the value in it as text. Helm makes a tree of --set settings.log.retention.hours=24,
so the keys of a tree are joined. Trees come last, since --set is meant to override a file.
*/}}
{{- define "millrace.addSetting" -}}
{{- $into := first . }}{{ $name := index . 1 }}{{ $value := index . 2 }}
{{- if kindIs "map" $value }}
  {{- range $trees := list false true }}
    {{- range $key, $inner := $value }}
      {{- if eq $trees (kindIs "map" $inner) }}
        {{- include "millrace.addSetting" (list $into (print $name "." $key | trimPrefix ".") $inner) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- else if kindIs "invalid" $value }}{{ $_ := unset $into $name }}
{{- else if kindIs "slice" $value }}{{ $_ := set $into $name (join "," $value) }}
{{- else if kindIs "string" $value }}{{ $_ := set $into $name $value }}
{{- else }}
  {{- /* Helm reads numbers as floats. It would print 86400000 as 8.64e+07, and it rounds Kafka's "forever" out of range. */}}
  {{- $_ := set $into $name (toJson $value | replace "9223372036854776000" "9223372036854775807") }}
{{- end }}
{{- end }}

{{/* Takes the root and a Pod's number. */}}
{{- define "millrace.brokerProperties" -}}
{{- $own := include "millrace.ownSettings" . | fromYaml }}{{ $settings := dict -}}
{{- /* These are only defaults, so that the same names remain free under settings. */}}
{{- with (first .).Values.racks }}
  {{- if and .enabled (ne (toString .localConsumers) "false") }}
    {{- $_ := set $settings "replica.selector.class" "org.apache.kafka.common.replica.RackAwareReplicaSelector" }}
  {{- end }}
  {{- if .compression }}{{ $_ := set $settings "millrace.replication.compression" "zstd" }}{{ end }}
{{- end }}
{{- include "millrace.addSetting" (list $settings "" (first .).Values.settings) }}
{{- range $name, $_ := $settings }}
  {{- if and (eq $name "config.providers") (hasKey $own $name) }}
    {{- $_ := set $own $name (print (get $settings $name) "," (get $own $name)) }}
  {{- else if or (hasKey $own $name) (hasKey $own (print $name ".file")) (has $name (list "node.id" "broker.id" "log.dir")) }}
    {{- fail (printf "settings.%s: the chart sets this from its other values; remove it, and see docs/kubernetes.md" $name) }}
  {{- end }}
{{- end }}
{{- include "millrace.addSetting" (list $settings "" $own) }}
{{- range $name, $value := $settings }}
{{ $name }}={{ $value | replace "\\" "\\\\" | replace "\r" "\\r" | replace "\n" "\\n" }}
{{- end }}
{{- end }}

{{/* The nodes' own names work even while no Pod is ready. */}}
{{- define "millrace.clientProperties" -}}
bootstrap.servers={{ include "millrace.addresses" (list . (min .Values.replicas 3) 9092) }}
security.protocol={{ include "millrace.protocol" . }}
{{- if include "millrace.tlsSecret" . }}
ssl.truststore.type=PEM
ssl.truststore.location=/etc/millrace/tls/ca.crt
{{- end }}
{{- if .Values.auth.enabled }}
sasl.mechanism=SCRAM-SHA-512
sasl.username=admin
sasl.password.file=/etc/millrace/secret/admin-password
{{- end }}
{{- end }}

{{/* Takes the container's limit. The rest of it is for the compaction process, mapped buffers and the page cache. */}}
{{- define "millrace.goMemoryLimit" -}}
{{- $unit := get (dict "M" 1e6 "G" 1e9 "Mi" 1048576 "Gi" 1073741824) (regexFind "[MG]i?" .) -}}
{{ div (mulf (regexFind "[0-9.]+" .) $unit 0.7 | int64) 1048576 }}MiB
{{- end }}
