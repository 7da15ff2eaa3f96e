{{- with .Values.tls.certManager.issuerRef }}
{{- $name := include "millrace.name" $ }}{{ $inNamespace := print $name "." $.Release.Namespace }}
{{- $names := list (include "millrace.serviceHost" $) (print $inNamespace ".svc") $inNamespace $name }}
{{- $names = concat $names (list (print "*." (include "millrace.nodesDomain" $))) ($.Values.tls.certManager.extraNames | default list) }}
{{- with $.Values.external.domain }}{{ $names = append $names (print "*." .) }}{{ end }}
{{- range $.Values.external.nodes }}{{ $names = append $names (.host | default "") }}{{ end }}
{{- $hosts := list }}{{ $addresses := list }}
{{- range $names | compact | uniq }}
  {{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $hosts = append $hosts . }}{{ end }}
{{- end -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "millrace.metadata" (list $ "") | nindent 2 }}
spec:
  secretName: {{ include "millrace.tlsSecret" $ }}
  issuerRef: {{ toJson . }}
  commonName: {{ $name }}
  privateKey: {algorithm: ECDSA, encoding: PKCS8}
  usages: [digital signature, server auth]
  dnsNames: {{ toJson $hosts }}
  {{- with $addresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
{{- end }}
