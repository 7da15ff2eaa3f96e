{{- /*
validate.yaml stops the upgrade of an open release, but only where Helm can look into the cluster. Under tools that use `helm template`,
this Job does. The ConfigMap that it reads is still the old one.
*/}}
{{- if eq (toString .Values.auth.enabled) "auto" -}}
{{ include "millrace.hookJob" (list . "logins" "pre-upgrade" 0 0) }}
    spec:
      {{- include "millrace.clientPod" (list . true) | nindent 6 }}
      containers:
        - name: logins
          {{- include "millrace.clientStep" . | nindent 10 }}
          args: [kubernetes, require-logins, /etc/millrace/config/client.properties]
{{- end }}
