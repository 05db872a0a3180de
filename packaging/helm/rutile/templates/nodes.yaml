{{- $name := include "rutile.name" . }}
{{- $backup := include "rutile.clusterBacksUp" . | empty | ternary dict .Values.backup }}
{{- $node := include "rutile.nodeValues" . | fromJson }}
{{- $account := include "rutile.nodeAccount" . }}
{{- $secrets := dict "tls" .Values.tls.secretName "access" .Values.accessControl.secretName
                     "encryption" .Values.encryption.secretName -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # Nodes must find each other before they are ready.
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: grpc, port: 20160}
    - {name: status, port: 20180}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-client
spec:
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: grpc, port: 20160}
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
kind: StatefulSet
metadata:
  name: {{ $name }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}
  podManagementPolicy: Parallel  # No node serves before a majority runs.
  minReadySeconds: {{ .Values.minReadySeconds }}  # Leaders return to a restarted node before the next one stops.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  template:
    metadata:
      labels: {{- merge (dict "app.kubernetes.io/name" $name) $node.podLabels | toYaml | nindent 8 }}
      {{- with $node.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 60  # On SIGTERM, a node transfers its leaders, finishes requests and flushes.
      {{- include "rutile.pod" .Values | nindent 6 }}
      {{- include "rutile.nonEmpty" (dict "priorityClassName" .Values.priorityClassName "serviceAccountName" $account) | nindent 6 }}
      affinity:
        {{- include "rutile.nonEmpty" (pick .Values "nodeAffinity") | nindent 8 }}
        {{- if .Values.onePodPerMachine }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: {{ $name }}}
        {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ if .Values.zones.required }}DoNotSchedule{{ else }}ScheduleAnyway{{ end }}
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ $name }}}
      {{- if .Values.zones.kubectlImage }}
      {{- if not $account }}
      serviceAccountName: {{ $name }}
      {{- end }}
      initContainers:
        - name: zone
          image: {{ quote .Values.zones.kubectlImage }}
          command:
            - sh
            - -c
            - kubectl get node "$MACHINE" -o 'jsonpath={.metadata.labels.topology\.kubernetes\.io/zone}' >/run/zone/name
          env:
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          {{ include "rutile.smallResources" . }}
          {{ include "rutile.containerSecurity" . }}
          volumeMounts:
            - {name: zone, mountPath: /run/zone}
            - {name: api-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      {{- end }}
      containers:
        - name: rutile
          image: {{ toYaml .Values.image }}
          command:
            - serve-in-pod
            - --data=$(DATA_DIRECTORY)
            {{- if $secrets.tls }}
            - --tls-ca=$(RUTILE_TLS_CA)
            - --tls-cert=$(RUTILE_TLS_CERT)
            - --tls-key=$(RUTILE_TLS_KEY)
            {{- end }}
            {{- if $secrets.access }}
            - --secret-file=$(RUTILE_TOKEN_FILE)
            - --access-control={{ ternary "on" "audit" .Values.accessControl.enforce }}
            {{- end }}
            {{- if $secrets.encryption }}
            - --encryption-key-file=/etc/rutile/encryption/key
            {{- end }}
            {{- range $flag, $value := $node.settings }}
            {{- /* Without toJson, a large number would get an exponent. */}}
            - {{ printf "--%s=%s" $flag (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
            {{- end }}
          {{- if $backup }}
          envFrom: {{- include "rutile.backupSecretRef" . | nindent 12 }}
          {{- end }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            {{- if .Values.zones.kubectlImage }}
            - {name: ZONE_FILE, value: /run/zone/name}
            {{- else }}
            # Kubernetes 1.35 and later copy this label from the machine. Without it, the value is empty.
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            {{- end }}
            - {name: DATA_DIRECTORY, value: /var/lib/rutile/data}
            - {name: PEER_DOMAIN, value: "{{ $name }}.$(NAMESPACE).svc"}
            - {name: JOIN_ADDRESS, value: "{{ $name }}-client.$(NAMESPACE).svc:20160"}
            - {name: RUTILE_ENDPOINTS, value: "$(POD_NAME).$(PEER_DOMAIN):20160"}  # For kubectl exec, ready or not.
            {{- include "rutile.secretEnv" (merge (dict "backup" $backup.keySecretName) $secrets) | nindent 12 }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: grpc, containerPort: 20160}
            - {name: status, containerPort: 20180}
          startupProbe:  # A node that replays its log, or waits for space, must not be killed for it.
            httpGet: {path: /livez, port: status}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 999999
          livenessProbe:  # It fails only if the process hangs for five minutes, whatever the state of the cluster.
            httpGet: {path: /livez, port: status}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 30
          readinessProbe:  # A pod is ready once its replicas have caught up. The disruption budget relies on that.
            httpGet: {path: /readyz, port: status}
            periodSeconds: 2
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          {{ include "rutile.containerSecurity" . }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/rutile}
            {{- if .Values.zones.kubectlImage }}
            - {name: zone, mountPath: /run/zone, readOnly: true}
            {{- end }}
            {{- include "rutile.secretMounts" $secrets | nindent 12 }}
            {{- if $backup.keySecretName }}
            - {name: rutile-backup-key, mountPath: /etc/rutile/backup, readOnly: true}
            {{- end }}
            {{- if $backup.sharedClaimName }}
            - {name: rutile-backups, mountPath: /var/backups/rutile}
            {{- end }}
            {{- with $node.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- if or .Values.zones.kubectlImage $node.extraVolumes $backup.keySecretName $backup.sharedClaimName (values $secrets | compact) }}
      volumes:
        {{- if .Values.zones.kubectlImage }}
        - {name: zone, emptyDir: {}}
        - name: api-token  # Only the init container gets it.
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- include "rutile.secretVolumes" $secrets | nindent 8 }}
        {{- include "rutile.secretVolumes" (dict "rutile-backup-key" $backup.keySecretName) | nindent 8 }}
        {{- with $backup.sharedClaimName }}
        - {name: rutile-backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
        {{- with $node.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "rutile.claim" .Values.storage | nindent 8 }}
