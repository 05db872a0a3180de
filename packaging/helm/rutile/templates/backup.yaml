{{- if .Values.backup.enabled }}
{{- $name := include "rutile.name" . }}
{{- $backup := .Values.backup }}
{{- $hasClaim := hasPrefix "/" $backup.location }}
{{- $secrets := dict "tls" .Values.tls.secretName "access" .Values.accessControl.secretName "backup" $backup.keySecretName }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-backup
data:
  BACKUP_LOCATION: {{ quote $backup.location }}
  BACKUP_KEEP: {{ int $backup.keep | quote }}
  {{- with $backup.flags }}
  BACKUP_FLAGS: {{ quote . }}
  {{- end }}
  RUTILE_ENDPOINTS: {{ $name }}-client:20160
{{- if $hasClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backups
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "rutile.claim" $backup.storage | nindent 2 }}
{{- end }}
{{- range $task := list "backup" "restore" }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-{{ $task }}
spec:
  {{- if eq $task "backup" }}
  schedule: {{ quote $backup.schedule }}
  {{- else }}
  suspend: true  # It is only a template for `kubectl create job --from`, and its date does not exist.
  schedule: "0 0 31 2 *"
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          {{- with $backup.podLabels }}
          labels: {{- merge (dict "app.kubernetes.io/name" (print $name "-" $task)) . | toYaml | nindent 12 }}
          {{- else }}
          labels: {app.kubernetes.io/name: {{ $name }}-{{ $task }}}
          {{- end }}
          {{- with $backup.podAnnotations }}
          annotations: {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          restartPolicy: Never
          {{- include "rutile.pod" $.Values | nindent 10 }}
          {{- include "rutile.nonEmpty" (pick $backup "serviceAccountName") | nindent 10 }}
          containers:
            - name: {{ $task }}
              image: {{ toYaml $.Values.image }}
              {{- if eq $task "backup" }}
              command: [scheduled-backup]
              {{- else }}
              command: [sh, -c, 'exec rutile backup restore "$BACKUP_LOCATION" $BACKUP_FLAGS']
              {{- end }}
              envFrom:  # The Secret's values take precedence.
                - configMapRef: {name: {{ $name }}-backup}
                - secretRef:
                    name: {{ $backup.envSecretName | default (print $name "-backup") | quote }}
                    optional: {{ empty $backup.envSecretName }}
              {{- with include "rutile.secretEnv" $secrets }}
              env: {{- nindent 16 . }}
              {{- end }}
              resources: {{- toYaml $backup.resources | nindent 16 }}
              {{ include "rutile.containerSecurity" $ }}
              volumeMounts:
                {{- if $hasClaim }}
                - {name: backups, mountPath: /var/backups/rutile}
                {{- end }}
                {{- include "rutile.secretMounts" $secrets | nindent 16 }}
                {{- with $backup.extraVolumeMounts }}
                {{- toYaml . | nindent 16 }}
                {{- end }}
          volumes:
            {{- if $hasClaim }}
            - {name: backups, persistentVolumeClaim: {claimName: {{ $name }}-backups}}
            {{- end }}
            {{- include "rutile.secretVolumes" $secrets | nindent 12 }}
            {{- with $backup.extraVolumes }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
{{- end }}
{{- end }}
