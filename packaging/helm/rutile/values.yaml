# See docs/operate/kubernetes.md. Every Secret that is named here must exist in the release's namespace.

# The image with its tag or digest. It is required, because the project publishes none.
image: ""
imagePullSecrets: []
# The prefix of all names, by default the release's name. It cannot change later.
fullnameOverride: ""

# The number of nodes, at least 3. Lowering it decommissions the last nodes before their pods are deleted.
replicas: 3
# Flags of `rutile serve` without their dashes, such as {gc-life: 24h, api-version: v2}.
settings: {}
resources:
  requests: {cpu: "2"}  # The memory request defaults to the limit.
  limits: {memory: 8Gi}  # A node sizes its caches from this limit.
# Each node's volume. Kubernetes does not let these values change; resize the claims instead.
storage:
  size: 100Gi
  className: ""
# The pause between two restarts, in which leaders return to the restarted node.
minReadySeconds: 20
# Runs `rutile upgrade hold` before the image changes. A rollback then works until you run `rutile upgrade finalize`.
holdUpgrades: true

zones:
  # Keeps a pod pending rather than spreading the pods unevenly. All machines then need a zone.
  required: false
  # Kubernetes 1.35 and later tell a pod its zone. On earlier versions, name any image that has sh and kubectl.
  # An init container then reads the machine's zone, with a ClusterRole that may get nodes.
  kubectlImage: ""
# Turn this off only for trials: the loss of a machine with two pods can lose data.
onePodPerMachine: true

# These apply to the nodes' pods.
nodeAffinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
serviceAccountName: ""

# These apply to the jobs' pods too.
nodeSelector: {}
tolerations: []
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

tls:
  # A Secret with tls.crt, tls.key and ca.crt. The certificate must allow server and client authentication, and name
  # *.NAME.NAMESPACE.svc, NAME-client.NAMESPACE.svc and NAME-client.
  secretName: ""
accessControl:
  # A Secret whose entry `secret` is the cluster's secret.
  secretName: ""
  # If false, calls that would be denied are only logged. A running cluster must start that way.
  enforce: true
encryption:
  # A Secret whose entry `key` has the master keys. Set it at the installation. The data is lost without it.
  secretName: ""

backup:
  enabled: true
  # A bucket, such as s3://bucket/cluster-a, or a directory in /var/backups/rutile, which gets a claim.
  location: /var/backups/rutile/cluster
  # The URL of the bucket's server, unless it is the cloud's own. For the cluster to back up to Azure, it is required:
  # https://ACCOUNT.blob.core.windows.net.
  endpoint: ""
  # An existing ReadWriteMany claim for the directory. Without it, the chart creates a ReadWriteOnce claim from `storage`.
  sharedClaimName: ""
  storage:
    size: 200Gi
    className: ""
  # Who runs the backups: `cluster`, which adds a log backup and verification, or `cronjob`. With `auto`, a new release
  # takes the cluster if it has a bucket or a shared claim and leaves the CronJob's values alone. An upgrade keeps its runner.
  runner: auto

  # For the cluster: the interval between backups, and the age up to which any time can be restored.
  every: 24h
  retention: 14d
  # More flags of `rutile backup schedule`, such as --rate 50MiB/s. For an IAM role, set settings.external-storage-role.
  scheduleFlags: ""

  # For the CronJob: its schedule, the number of backups to keep, and flags for each of its commands and for the restore.
  # With `--s3-role web-identity`, also name the role's service account.
  schedule: "0 2 * * *"
  keep: 14
  flags: ""

  # The following apply to the CronJob and the restore. If the cluster runs the backups, all but `resources` apply to the
  # nodes too, unless the nodes' own values set the same account, label, annotation, volume or mount path.
  # A Secret with variables such as AWS_ACCESS_KEY_ID. By default, NAME-backup is used if it exists.
  envSecretName: ""
  # A Secret whose entry `key` encrypts the backups. The nodes' encryption does not cover them.
  keySecretName: ""
  serviceAccountName: ""
  # Azure's workload identity needs the label azure.workload.identity/use: "true".
  podLabels: {}
  podAnnotations: {}
  # For files such as a GCS key or a private CA.
  extraVolumes: []
  extraVolumeMounts: []
  resources:
    requests: {cpu: "1", memory: 1Gi}

monitoring:
  # A PodMonitor and a PrometheusRule, which need the Prometheus Operator.
  prometheus: false
  # The labels by which your Prometheus selects those two.
  labels: {}
  # A ConfigMap for the sidecar that loads Grafana's dashboards.
  dashboard: false

tidb:
  replicas: 0
  # An image whose entry point is tidb-server.
  image: ""
  # TiDB's configuration with dotted keys, such as {log.level: warn}.
  settings: {}
  # With TLS, a Secret like the nodes'. Its certificate has the common name tidb, and names *.NAME-tidb-peers.NAMESPACE.svc.
  tlsSecretName: ""
  resources:
    requests: {cpu: "2"}
    limits: {memory: 4Gi}
  nodeSelector: {}
  tolerations: []
