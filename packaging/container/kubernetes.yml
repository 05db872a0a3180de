# Three nodes, and more by `kubectl scale`: docs/operations/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: rutile
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other before they are ready.
  selector: {app.kubernetes.io/name: rutile}
  ports:
    - {name: grpc, port: 20160}
    - {name: status, port: 20180}
---
apiVersion: v1
kind: Service
metadata:
  name: rutile-client
spec:
  selector: {app.kubernetes.io/name: rutile}
  ports:
    - {name: grpc, port: 20160}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rutile
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: rutile}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rutile
spec:
  replicas: 3
  serviceName: rutile
  podManagementPolicy: Parallel  # No node serves before a majority runs.
  minReadySeconds: 20  # A node that is back catches up before the next one stops.
  selector:
    matchLabels: {app.kubernetes.io/name: rutile}
  template:
    metadata:
      labels: {app.kubernetes.io/name: rutile}
    spec:
      terminationGracePeriodSeconds: 60  # Leaders are handed over, calls end, the engine is flushed.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 10001, fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: rutile}
      containers:
        - name: rutile
          image: rutile
          command: [serve-in-pod, --data=/var/lib/rutile/data]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: PEER_DOMAIN, value: "rutile.$(NAMESPACE).svc"}
            - {name: JOIN_ADDRESS, value: "rutile-client.$(NAMESPACE).svc:20160"}
            - {name: RUTILE_ENDPOINTS, value: "rutile-client.$(NAMESPACE).svc:20160"}  # For kubectl exec.
          ports:
            - {name: grpc, containerPort: 20160}
            - {name: status, containerPort: 20180}
          # No liveness probe: a node that replays its log, or waits for space, must not be killed for it.
          readinessProbe:
            httpGet: {path: /readyz, port: status}
            periodSeconds: 2
          resources:
            requests: {cpu: "2", memory: 8Gi}
            limits: {memory: 8Gi}  # The node sizes its caches by it.
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/rutile}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
