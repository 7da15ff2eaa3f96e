# Three nodes. Tests check that the command line and environment parse; the manifest has not been run on Kubernetes.
# Build the image from the Dockerfile beside this file, push it, name it below, and then:
#
#   millrace cluster secret cluster.secret
#   kubectl create secret generic millrace --from-file=cluster.secret --from-literal=admin-token="$(openssl rand -hex 16)"
#   kubectl apply -f kubernetes.yaml
#
# Clients in the namespace bootstrap from millrace:9092.
apiVersion: v1
kind: Service
metadata: {name: millrace}
spec:
  selector: {app: millrace}
  ports: [{name: kafka, port: 9092}]
---
apiVersion: v1
kind: Service
metadata: {name: millrace-nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # no node is ready before it has found the others
  selector: {app: millrace}
  ports: [{name: kafka, port: 9092}, {name: peer, port: 9093}, {name: admin, port: 9644}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: millrace}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: millrace}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: millrace}
spec:
  serviceName: millrace-nodes
  replicas: 3
  podManagementPolicy: Parallel # the first node waits for the other two
  minReadySeconds: 30 # a ready node may still be catching up
  selector: {matchLabels: {app: millrace}}
  template:
    metadata:
      labels: {app: millrace}
    spec:
      enableServiceLinks: false # MILLRACE_PORT and the like would be read as settings
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: millrace}}
      containers:
        - name: millrace
          image: registry.example.org/millrace:VERSION
          args:
            - serve
            - --data-dir=/data/millrace
            - --cluster=millrace-0.$(DOMAIN):9093,millrace-1.$(DOMAIN):9093,millrace-2.$(DOMAIN):9093
            - --cluster-secret=/secret/cluster.secret
            - --set=listeners=PLAINTEXT://0.0.0.0:9092,PEER://0.0.0.0:9093
            - --set=advertised.listeners=PLAINTEXT://$(POD).$(DOMAIN):9092,PEER://$(POD).$(DOMAIN):9093
            - --set=millrace.admin.listen=0.0.0.0:9644
            - --set=min.insync.replicas=2
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: "millrace-nodes.$(NAMESPACE).svc"}
            - {name: MILLRACE_ADMIN_TOKEN, valueFrom: {secretKeyRef: {name: millrace, key: admin-token}}}
          ports: [{name: kafka, containerPort: 9092}, {name: peer, containerPort: 9093}, {name: admin, containerPort: 9644}]
          readinessProbe: {httpGet: {path: /readyz, port: 9644}, periodSeconds: 2, timeoutSeconds: 2}
          # /healthz succeeds during recovery and without a quorum, where a restart would not help.
          livenessProbe: {httpGet: {path: /healthz, port: 9644}, timeoutSeconds: 5, failureThreshold: 6}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: millrace, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
