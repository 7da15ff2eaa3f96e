{{- $apply := .Values.apply }}
{{- if and (or $apply.resources $apply.configMap) (not .Values.maintenance) -}}
{{ include "millrace.hookJob" (list . "apply" "post-install,post-upgrade" 1 2) }}
    spec:
      {{- include "millrace.clientPod" (list . false) | nindent 6 }}
        {{- with $apply.configMap }}
        - {name: resources, configMap: {name: {{ quote . }}}}
        {{- end }}
        {{- range $i, $secret := $apply.secrets }}
        - {name: password-{{ $i }}, secret: {secretName: {{ quote $secret }}}}
        {{- end }}
      initContainers:
        - name: wait
          {{- include "millrace.clientStep" . | nindent 10 }}
          args: [cluster, status, --wait=30m]
      containers:
        - name: apply
          {{- include "millrace.clientStep" . | nindent 10 }}
            {{- if $apply.configMap }}
            - {name: resources, mountPath: /etc/millrace/resources, readOnly: true}
            {{- end }}
            {{- range $i, $secret := $apply.secrets }}
            - {name: password-{{ $i }}, mountPath: {{ print "/etc/millrace/passwords/" $secret | quote }}, readOnly: true}
            {{- end }}
          args:
            - apply
            - --owner=helm-{{ .Release.Name }}
            - --protect-user=admin # Also without logins, which may be turned on later.
            {{- if $apply.resources }}
            - -f=/etc/millrace/config/resources.json
            {{- end }}
            {{- if $apply.configMap }}
            - -f=/etc/millrace/resources
            {{- end }}
            {{- if $apply.secrets }}
            - --secrets=/etc/millrace/passwords
            {{- end }}
            {{- if $apply.exact }}
            - --exact
            {{- end }}
            {{- if $apply.prune }}
            - --prune
            {{- end }}
{{- end }}
