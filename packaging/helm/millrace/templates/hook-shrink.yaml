{{- /*
The first Job empties the nodes that a scale-down is about to stop, and its failure refuses the change. It asks the cluster for them.
An upgrade may be meant to mend a cluster that does not answer, so silence is a failure only in a scale-down. The Job knows one by
the ConfigMap, which is still the old one and has a file for each Pod, whether that runs or not.
The second unregisters those nodes. It retries, since the others may be restarting meanwhile.
*/}}
{{- $args := list "cluster" "shrink" (print "--keep=" (include "millrace.addresses" (list . .Values.replicas 9093))) }}
{{- with .Values.shrinkKeepFree }}{{ $args = append $args (print "--keep-free=" .) }}{{ end }}
{{- with .Values.shrinkThrottle }}{{ $args = append $args (print "--throttle=" .) }}{{ end }}
{{- $surplus := printf "/etc/millrace/config/%s-%d.properties" (include "millrace.name" .) (int .Values.replicas) -}}
{{ include "millrace.hookJob" (list . "move" "pre-upgrade,pre-rollback" 1 0) }}
    spec:
      {{- include "millrace.clientPod" (list . true) | nindent 6 }}
      containers:
        - name: move
          {{- include "millrace.clientStep" . | nindent 10 }}
          args: {{ concat $args (list "--move-only" (print "--optional-unless=" $surplus)) | toJson }}
{{- if not .Values.maintenance }}
---
{{ include "millrace.hookJob" (list . "remove" "post-upgrade,post-rollback" 0 6) }}
    spec:
      {{- include "millrace.clientPod" (list . false) | nindent 6 }}
      containers:
        - name: remove
          {{- include "millrace.clientStep" . | nindent 10 }}
          args: {{ toJson $args }}
{{- end }}
