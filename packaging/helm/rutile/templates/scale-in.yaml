{{- /*
A pod cannot tell a scale-in from a restart, and its grace period is too short to move its data. So a hook decommissions
nodes before Helm changes anything. It runs every time, because a rollback reuses the hooks of an old revision.
*/}}
{{- $name := include "rutile.name" . }}
{{- $secrets := dict "tls" .Values.tls.secretName "access" .Values.accessControl.secretName -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-size
data:
  replicas: {{ quote .Values.replicas }}  # The hook runs before this is updated, so it reads the previous number.
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale-in
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ $name }}-scale-in}
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1  # A superseded job must not go on removing nodes.
      {{- include "rutile.pod" .Values | nindent 6 }}
      containers:
        - name: decommission
          image: {{ quote .Values.image }}
          command: [decommission-pods]
          env:
            - {name: STATEFUL_SET, value: {{ $name }}}
            - {name: REPLICAS, value: {{ quote .Values.replicas }}}
            - {name: PREVIOUS_REPLICAS, valueFrom: {configMapKeyRef: {name: {{ $name }}-size, key: replicas, optional: true}}}
            - {name: RUTILE_ENDPOINTS, value: "{{ $name }}-client:20160"}
            {{- include "rutile.secretEnv" $secrets | nindent 12 }}
          {{ include "rutile.smallResources" . }}
          {{ include "rutile.containerSecurity" . }}
          volumeMounts: {{- include "rutile.secretMounts" $secrets | nindent 12 }}
      volumes: {{- include "rutile.secretVolumes" $secrets | nindent 8 }}
