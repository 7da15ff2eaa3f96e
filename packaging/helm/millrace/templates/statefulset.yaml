{{- $name := include "millrace.name" . }}{{ $tls := include "millrace.tlsSecret" . }}
{{- $scheme := include "millrace.adminScheme" . | upper -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "millrace.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # No node is ready without the others.
  selector:
    matchLabels:
      {{- include "millrace.brokerLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "millrace.brokerLabels" . | fromYaml) (.Values.podLabels | default dict) | toJson }}
      {{- $checksum := print (include "millrace.brokerProperties" (list . 0)) (.Values.external.nodes | default list | toJson) | sha256sum }}
      annotations: {{ merge (dict "checksum/settings" $checksum) (.Values.podAnnotations | default dict) | toJson }}
    spec:
      {{- include "millrace.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ add .Values.shutdownWaitSeconds 60 }}
      {{- with include "millrace.affinity" . | fromJson }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" (ternary .Values.racks.label "" .Values.racks.enabled) | compact | uniq }}
        - topologyKey: {{ quote . }}
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq $.Values.spread "required") }}
          labelSelector:
            matchLabels:
              {{- include "millrace.brokerLabels" $ | nindent 14 }}
        {{- end }}
      {{- if .Values.racks.enabled }}
      initContainers:
        - name: rack
          {{- include "millrace.step" . | nindent 10 }}
          args: [kubernetes, rack, --account=/etc/millrace/account, $(NODE), {{ quote .Values.racks.label }}, /etc/millrace/rack/rack]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          volumeMounts:
            - {name: account, mountPath: /etc/millrace/account, readOnly: true}
            - {name: rack, mountPath: /etc/millrace/rack}
      {{- end }}
      containers:
        - name: millrace
          {{- include "millrace.container" . | nindent 10 }}
          args: [serve, --config=/etc/millrace/config/$(POD).properties]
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
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peer, containerPort: 9093}
            - {name: admin, containerPort: 9644}
            {{- if .Values.external.type }}
            - {name: external, containerPort: 9094}
            {{- end }}
            {{- if .Values.mqtt.enabled }}
            - {name: mqtt, containerPort: {{ include "millrace.mqttPort" . }}}
            {{- end }}
          readinessProbe:
            httpGet: {path: /readyz/caught-up, port: 9644, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
          # /healthz succeeds during recovery and without a quorum, where a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: 9644, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/millrace/config, readOnly: true}
            - {name: secret, mountPath: /etc/millrace/secret, readOnly: true}
            {{- if $tls }}
            - {name: tls, mountPath: /etc/millrace/tls, readOnly: true}
            {{- end }}
            {{- if .Values.racks.enabled }}
            - {name: rack, mountPath: /etc/millrace/rack, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: secret, secret: {secretName: {{ include "millrace.secret" . | quote }}, defaultMode: 288}} # 0440
        {{- with $tls }}
        - {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
        {{- end }}
        {{- if .Values.racks.enabled }}
        - {name: rack, emptyDir: {}}
        # Only the init container gets the token.
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
