{{- /*
The rules for which the schema could only say that they are broken, not how to mend them. Helm renders the templates in the reverse
order of their names, so these checks come first.

A key without a value, as is left when the lines below it are commented out, makes Helm drop the chart's default. That would silently
turn off min.insync.replicas or the ACLs.
*/}}
{{- range $path := list "replicas" "image.repository" "image.tag" "image.pullPolicy" "settings" "storage.size" "shutdownWaitSeconds"
  "tls.certManager" "auth.enabled" "auth.acls" "apply" "external.nodePort" "racks.label" "tiering" "mqtt" "monitoring"
  "networkPolicy.clients" "networkPolicy.admin" "podSecurityContext" "clusterDomain" }}
  {{- $value := $.Values }}{{ $keys := list }}
  {{- range splitList "." $path }}
    {{- $value = index $value . }}{{ $keys = append $keys . }}
    {{- if kindIs "invalid" $value }}
      {{- fail (printf "%s has no value, which makes Helm drop the chart's default: give it one, or remove the key" (join "." $keys)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $values := .Values }}{{ $external := $values.external }}{{ $certManager := $values.tls.certManager }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,41}$" (include "millrace.name" .)) }}
  {{- fail "the objects' name must begin with a letter and have up to 42 letters, digits and dashes: set fullnameOverride" }}
{{- end }}
{{- if eq (int $values.replicas) 2 }}
  {{- fail "replicas: two nodes survive no more failures than one; use 1, or 3 and more" }}
{{- end }}
{{- if lt (int $values.replicas) 3 }}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "millrace.name" .) }}
    {{- if gt (int .spec.replicas) 1 }}
      {{- fail "replicas: a cluster cannot shrink below three nodes; install another release and copy the topics with `millrace mirror`" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if eq (toString $values.auth.enabled) "auto" }}
  {{- with lookup "v1" "ConfigMap" .Release.Namespace (include "millrace.name" .) }}
    {{- if not (contains "security.protocol=SASL_" (dig "data" "client.properties" "" .)) }}
      {{- fail (print "this release has no logins, which are now the default and would lock its clients out: "
        "set auth.enabled=false to keep it open, or auth.enabled=true to turn them on") }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and $values.tls.secretName $certManager.issuerRef }}
  {{- fail "tls: set either secretName or certManager.issuerRef" }}
{{- end }}
{{- if and $values.auth.superUsers (not $values.auth.enabled) }}
  {{- fail "auth.superUsers needs auth.enabled=true" }}
{{- end }}
{{- if and $values.auth.clientCASecret (not (and $values.auth.enabled (include "millrace.tlsSecret" .))) }}
  {{- fail "auth.clientCASecret needs auth.enabled=true, and tls.secretName or tls.certManager.issuerRef" }}
{{- end }}
{{- if and $values.racks.compression (not $values.racks.enabled) }}
  {{- fail "racks.compression needs racks.enabled=true" }}
{{- end }}
{{- range $values.maintenance }}
  {{- if ge (int .) (int $values.replicas) }}
    {{- fail (printf "maintenance: there is no Pod %d; list the Pods' numbers, which begin at 0, and not the node ids" (int .)) }}
  {{- end }}
{{- end }}
{{- if and (or $values.apply.secrets $values.apply.prune) (not (or $values.apply.resources $values.apply.configMap)) }}
  {{- fail "apply: there is nothing to apply; set apply.resources or apply.configMap, or unset apply.secrets and apply.prune" }}
{{- end }}
{{- with $values.tiering }}
  {{- if and (not .url) (or .region .endpoint .credentialsSecret .podRole) }}
    {{- fail "tiering: set tiering.url, such as s3://BUCKET/PREFIX" }}
  {{- else if and .credentialsSecret .podRole }}
    {{- fail "tiering: set either credentialsSecret or podRole" }}
  {{- end }}
{{- end }}
{{- if and $values.monitoring.strimziLabels (not $values.monitoring.serviceMonitor) }}
  {{- fail "monitoring.strimziLabels needs monitoring.serviceMonitor=true" }}
{{- end }}
{{- if $external.type }}
  {{- if not (or $values.auth.enabled $external.allowAnonymous) }}
    {{- fail "external: whoever reaches the port could read and delete everything; set auth.enabled=true, or external.allowAnonymous=true" }}
  {{- end }}
  {{- if and $external.sourceRanges (eq $external.type "NodePort") }}
    {{- fail "external.sourceRanges works only with external.type=LoadBalancer" }}
  {{- end }}
  {{- range $i := until (int $values.replicas) }}
    {{- if include "millrace.externalHost" (list $ $i) }}
    {{- else if eq $external.type "LoadBalancer" }}
      {{- fail (printf "external: Pod %d has no address to advertise; set external.domain, or external.nodes[%d].host" $i $i) }}
    {{- else if and $certManager.issuerRef (not $certManager.extraNames) }}
      {{- fail "external: the certificate would lack the hosts' addresses; list them in tls.certManager.extraNames, or set external.domain" }}
    {{- end }}
  {{- end }}
{{- else if or $external.domain $external.nodes }}
  {{- fail "external: set external.type to LoadBalancer or NodePort" }}
{{- end }}
