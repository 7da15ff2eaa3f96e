{{- /*
A Job creates the Secret, because a random value in a template would change whenever a tool renders the chart without a cluster to look
into. The Secret is not part of the release, so it outlives an uninstall, as the volumes do.
*/}}
{{- if not .Values.existingSecret }}
{{- $name := print (include "millrace.name" .) "-secret" }}
{{- range list "ServiceAccount" "Role" "RoleBinding" }}
apiVersion: {{ ternary "v1" "rbac.authorization.k8s.io/v1" (eq . "ServiceAccount") }}
kind: {{ . }}
metadata:
  {{- include "millrace.metadata" (list $ "-secret") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- if eq . "Role" }}
rules: [{apiGroups: [""], resources: [secrets], verbs: [create]}]
{{- else if eq . "RoleBinding" }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}}]
{{- end }}
---
{{- end }}
{{ include "millrace.hookJob" (list . "secret" "pre-install,pre-upgrade" 0 2) }}
    spec:
      {{- include "millrace.pod" . | nindent 6 }}
      restartPolicy: Never
      serviceAccountName: {{ $name }}
      containers:
        - name: secret
          {{- include "millrace.step" . | nindent 10 }}
          args: [kubernetes, secret, --account=/var/run/secrets/kubernetes.io/serviceaccount, {{ include "millrace.secret" . }}]
{{- end }}
