{{- if .Values.tidb.replicas }}
{{- $rutile := include "rutile.name" . }}
{{- $name := print $rutile "-tidb" }}
{{- $tidb := .Values.tidb }}
{{- $secrets := dict "tls" $tidb.tlsSecretName "access" .Values.accessControl.secretName }}
{{- $settings := dict "graceful-wait-before-shutdown" 10 }}
{{- if $secrets.tls }}
  {{- range $key, $file := dict "ca" "ca.crt" "cert" "tls.crt" "key" "tls.key" }}
    {{- $_ := set $settings (print "security.cluster-ssl-" $key) (print "/etc/rutile/tls/" $file) }}
  {{- end }}
{{- end }}
{{- $settings = mergeOverwrite $settings $tidb.settings }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
data:
  tidb.toml: |
    {{- range $key, $value := $settings }}
    {{ $key }} = {{ toJson $value }}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: mysql, port: 4000}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: status, port: 10080}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
---
apiVersion: apps/v1
kind: StatefulSet  # TiDB servers call each other, so they need names that a certificate can list.
metadata:
  name: {{ $name }}
spec:
  replicas: {{ $tidb.replicas }}
  serviceName: {{ $name }}-peers
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ $name }}}
      annotations: {checksum/settings: {{ toJson $settings | sha256sum | quote }}}
    spec:
      terminationGracePeriodSeconds: 60
      {{- include "rutile.pod" (merge (pick .Values "podSecurityContext" "imagePullSecrets") $tidb) | nindent 6 }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ $name }}}
        {{- end }}
      {{- if $secrets.access }}
      initContainers:
        - name: add-user  # Only this container gets the cluster's secret.
          image: {{ quote .Values.image }}
          command: [sh, -ec, rutile access grant tidb admin; rutile access add-user tidb; rutile access assign tidb tidb]
          env:
            - {name: RUTILE_ENDPOINTS, value: "{{ $rutile }}-client:20160"}
            - {name: RUTILE_TIMEOUT_MS, value: 1m}
            {{- include "rutile.secretEnv" $secrets | nindent 12 }}
          {{ include "rutile.smallResources" . }}
          {{ include "rutile.containerSecurity" . }}
          volumeMounts: {{- include "rutile.secretMounts" $secrets | nindent 12 }}
      {{- end }}
      containers:
        - name: tidb
          image: {{ quote $tidb.image }}
          args:
            - --store=tikv
            - --path={{ $rutile }}-client:20160
            - --advertise-address=$(POD_NAME).{{ $name }}-peers.{{ .Release.Namespace }}.svc
            - --config=/etc/tidb/tidb.toml
            - --log-slow-query=/tmp/tidb-slow.log
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          ports:
            - {name: mysql, containerPort: 4000}
            - {name: status, containerPort: 10080}
          readinessProbe:
            tcpSocket: {port: mysql}
            periodSeconds: 5
          resources: {{- toYaml $tidb.resources | nindent 12 }}
          {{ include "rutile.containerSecurity" . }}
          volumeMounts:
            - {name: config, mountPath: /etc/tidb, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "rutile.secretMounts" (pick $secrets "tls") | nindent 12 }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: tmp, emptyDir: {}}
        {{- include "rutile.secretVolumes" $secrets | nindent 8 }}
{{- end }}
