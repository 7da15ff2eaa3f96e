apiVersion: v1
kind: Service
metadata:
  {{- include "millrace.metadata" (list . "") | nindent 2 }}
spec:
  selector:
    {{- include "millrace.brokerLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    {{- if .Values.auth.clientCASecret }}
    - {name: kafka-mtls, port: 9095}
    {{- end }}
    {{- if .Values.mqtt.enabled }}
    - {name: mqtt, port: {{ include "millrace.mqttPort" . }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "millrace.metadata" (list . "-nodes") | nindent 2 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true # A node needs its name to become ready, and while it waits to stop.
  selector:
    {{- include "millrace.brokerLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: peer, port: 9093}
    - {name: admin, port: 9644}
    {{- if .Values.auth.clientCASecret }}
    - {name: kafka-mtls, port: 9095}
    {{- end }}
