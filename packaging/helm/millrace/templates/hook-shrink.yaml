{{- /*
The first Job empties the nodes that a scale-down is about to stop, and its failure refuses the change. It asks DNS whether the first
surplus Pod exists, so it needs no lookup by Helm and does not hold up other upgrades, which may be meant to mend a broken cluster.
The second unregisters those nodes. It retries, since the others may be restarting meanwhile.
*/}}
{{- $args := list "cluster" "shrink" (print "--keep=" (include "millrace.addresses" (list . .Values.replicas 9093))) }}
{{- with .Values.shrinkThrottle }}{{ $args = append $args (print "--throttle=" .) }}{{ end }}
{{- $surplus := include "millrace.podHost" (list . (int .Values.replicas)) -}}
{{ include "millrace.hookJob" (list . "move" "pre-upgrade,pre-rollback" 1 0) }}
    spec:
      {{- include "millrace.clientPod" (list . true) | nindent 6 }}
      containers:
        - name: move
          {{- include "millrace.clientStep" . | nindent 10 }}
          args: {{ concat $args (list "--move-only" (print "--if-resolves=" $surplus ".")) | toJson }}
---
{{ include "millrace.hookJob" (list . "remove" "post-upgrade,post-rollback" 0 6) }}
    spec:
      {{- include "millrace.clientPod" (list . false) | nindent 6 }}
      containers:
        - name: remove
          {{- include "millrace.clientStep" . | nindent 10 }}
          args: {{ toJson $args }}
