{{- /*
Stores the backup job in the cluster. It retries until all nodes allow the location and the cluster version is 8, which
after an upgrade takes `rutile upgrade finalize`. It is no hook, because Helm must not wait for that.
A job cannot be changed, so its name depends on all that is in it.
*/}}
{{- define "rutile.scheduleJob" -}}
{{- $name := include "rutile.name" . }}
{{- $backup := .Values.backup }}
{{- $secrets := dict "tls" .Values.tls.secretName "access" .Values.accessControl.secretName }}
{{- $flags := list "--every" ($backup.every | default "24h") "--keep" ($backup.retention | default "14d") }}
{{- with $backup.endpoint }}{{ $flags = concat $flags (list "--storage-endpoint" .) }}{{ end }}
{{- if $backup.keySecretName }}{{ $flags = concat $flags (list "--encryption-key-file" "/etc/rutile/backup/key") }}{{ end -}}
backoffLimit: 1000  # Only evictions end its pods.
template:
  metadata:
    labels: {app.kubernetes.io/name: {{ $name }}-schedule}
  spec:
    restartPolicy: Never
    terminationGracePeriodSeconds: 1  # A superseded job must not store its schedule later.
    {{- include "rutile.pod" .Values | nindent 4 }}
    containers:
      - name: schedule
        image: {{ quote .Values.image }}
        command: [sh, -c, 'until rutile backup schedule "$BACKUP_LOCATION" $SCHEDULE_FLAGS; do sleep 10; done']
        env:
          - {name: BACKUP_LOCATION, value: {{ quote $backup.location }}}
          - {name: SCHEDULE_FLAGS, value: {{ append $flags $backup.scheduleFlags | compact | join " " | quote }}}
          - {name: RUTILE_ENDPOINTS, value: "{{ $name }}-client:20160"}
          {{- include "rutile.secretEnv" $secrets | nindent 10 }}
        {{ include "rutile.smallResources" . }}
        {{ include "rutile.containerSecurity" . }}
        volumeMounts: {{- include "rutile.secretMounts" $secrets | nindent 10 }}
    volumes: {{- include "rutile.secretVolumes" $secrets | nindent 6 }}
{{- end }}

{{- if include "rutile.clusterBacksUp" . }}
{{- $spec := include "rutile.scheduleJob" . }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "rutile.name" . }}-schedule-{{ print .Chart.Version $spec | sha256sum | trunc 6 }}
  labels: {app.kubernetes.io/name: {{ include "rutile.name" . }}-schedule}
spec: {{- $spec | nindent 2 }}
{{- end }}
