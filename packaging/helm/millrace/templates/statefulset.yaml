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
      {{- $default := dict "kubectl.kubernetes.io/default-container" "millrace" }}
      annotations: {{ merge (dict "checksum/settings" $checksum) (.Values.podAnnotations | default dict) $default | toJson }}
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
      # Init containers run one at a time, so they can have the broker's resources without adding to the Pod's.
      initContainers:
        {{- if .Values.racks.enabled }}
        - name: rack
          {{- include "millrace.container" . | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          args: [kubernetes, rack, --account=/etc/millrace/account, $(NODE), {{ quote .Values.racks.label }}, /etc/millrace/rack/rack]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          volumeMounts:
            - {name: account, mountPath: /etc/millrace/account, readOnly: true}
            - {name: rack, mountPath: /etc/millrace/rack}
        {{- end }}
        # The ConfigMap decides, since a change of this template would restart all Pods, and only as far as they become ready.
        - name: maintenance
          {{- include "millrace.brokerContainer" . | nindent 10 }}
          args: [kubernetes, maintenance, /etc/millrace/config/$(POD).maintenance]
      containers:
        - name: millrace
          {{- include "millrace.brokerContainer" . | nindent 10 }}
          args: [serve, --config=/etc/millrace/config/$(POD).properties]
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: peer, containerPort: 9093}
            - {name: admin, containerPort: 9644}
            {{- if .Values.auth.clientCASecret }}
            - {name: mtls, containerPort: 9095}
            {{- end }}
            {{- if .Values.external.type }}
            - {name: external, containerPort: 9094}
            {{- if .Values.auth.clientCASecret }}
            - {name: external-mtls, containerPort: 9096}
            {{- end }}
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
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: secret, secret: {secretName: {{ include "millrace.secret" . | quote }}, defaultMode: 288}} # 0440
        {{- with $tls }}
        - {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
        {{- end }}
        {{- with .Values.auth.clientCASecret }}
        - {name: client-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}} # It may hold the CA's key too.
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
