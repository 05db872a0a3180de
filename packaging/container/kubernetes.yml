# Three nodes and a daily backup. See docs/operate/kubernetes.md.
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
  minReadySeconds: 20  # Leaders return to a restarted node before the next one stops.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app.kubernetes.io/name: rutile}
  template:
    metadata:
      labels: {app.kubernetes.io/name: rutile}
    spec:
      terminationGracePeriodSeconds: 60  # Time to transfer leaders, finish requests and flush.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: rutile}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway  # Not every cluster has zones.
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
            # Kubernetes 1.35 and later copy this label from the machine. Without it, the value is empty.
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: PEER_DOMAIN, value: "rutile.$(NAMESPACE).svc"}
            - {name: JOIN_ADDRESS, value: "rutile-client.$(NAMESPACE).svc:20160"}
            - {name: RUTILE_ENDPOINTS, value: "$(POD_NAME).$(PEER_DOMAIN):20160"}  # For kubectl exec, ready or not.
          ports:
            - {name: grpc, containerPort: 20160}
            - {name: status, containerPort: 20180}
          # No liveness probe: a node that replays its log, or waits for space, must not be killed for it.
          readinessProbe:  # A pod is ready once its replicas have caught up. The disruption budget relies on that.
            httpGet: {path: /readyz, port: status}
            periodSeconds: 2
          resources:
            requests: {cpu: "2", memory: 8Gi}
            limits: {memory: 8Gi}  # The node sizes its caches from this limit.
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
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: rutile-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 200Gi}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: rutile-backup
data:
  BACKUP_LOCATION: /var/backups/rutile/cluster
  BACKUP_KEEP: "14"
  RUTILE_ENDPOINTS: rutile-client:20160
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: rutile-backup
spec:
  schedule: "0 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels: {app.kubernetes.io/name: rutile-backup}
        spec:
          restartPolicy: Never
          enableServiceLinks: false
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: rutile
              command: [scheduled-backup]
              envFrom:
                - configMapRef: {name: rutile-backup}
                - secretRef: {name: rutile-backup, optional: true}  # Its values take precedence.
              resources:
                requests: {cpu: "1", memory: 1Gi}
              securityContext:
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backups, mountPath: /var/backups/rutile}
          volumes:
            - name: backups
              persistentVolumeClaim: {claimName: rutile-backups}
