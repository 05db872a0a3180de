{{- if .Values.backup.enabled }}
{{- $name := include "rutile.name" . }}
{{- $backup := .Values.backup }}
{{- $hasClaim := hasPrefix "/" $backup.location }}
{{- $byCluster := include "rutile.clusterBacksUp" . }}
{{- $flags := list $backup.flags }}
{{- with $backup.endpoint }}{{ $flags = append $flags (print "--storage-endpoint " .) }}{{ end }}
{{- $role := get (.Values.settings | default dict) "external-storage-role" }}
{{- if and $byCluster $role (not $hasClaim) (not (regexMatch "--(s3|storage)-role" (toString $backup.flags))) }}
  {{- $flags = append $flags (print "--storage-role " $role) }}
{{- end }}
{{- $account := $backup.serviceAccountName | default (empty $byCluster | ternary "" .Values.serviceAccountName) }}
{{- $secrets := dict "tls" .Values.tls.secretName "access" .Values.accessControl.secretName "backup" $backup.keySecretName }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-backup
data:
  BACKUP_LOCATION: {{ quote $backup.location }}
  BACKUP_KEEP: {{ int $backup.keep | quote }}
  {{- if $byCluster }}
  BACKUP_RUNNER: cluster  # The next upgrade reads this.
  {{- end }}
  {{- with compact $flags | join " " }}
  BACKUP_FLAGS: {{ quote . }}
  {{- end }}
  RUTILE_ENDPOINTS: {{ $name }}-client:20160
{{- if and $hasClaim (not $backup.sharedClaimName) }}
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
          {{- include "rutile.nonEmpty" (dict "serviceAccountName" $account) | nindent 10 }}
          containers:
            - name: {{ $task }}
              image: {{ toYaml $.Values.image }}
              {{- if eq $task "restore" }}
              command: [sh, -c, 'exec rutile backup restore "$BACKUP_LOCATION" {{ if $byCluster }}--at latest {{ end }}$BACKUP_FLAGS']
              {{- else if $byCluster }}
              command:  # It stands in until the cluster has its job. It never prunes, because the retention is that job's.
                - sh
                - -c
                - |
                  if rutile job list --json | grep -qF -e "\"$BACKUP_LOCATION\"" -e "\"${BACKUP_LOCATION%/}\""; then
                    echo "the cluster runs the backups; see rutile job list"
                    exit
                  fi
                  echo "warning: the cluster has no job for $BACKUP_LOCATION; see the log of {{ $name }}-schedule" >&2
                  exec rutile backup create "$BACKUP_LOCATION" $BACKUP_FLAGS
              {{- else }}
              command: [scheduled-backup]
              {{- end }}
              envFrom:  # The Secret's values take precedence.
                - configMapRef: {name: {{ $name }}-backup}
                {{- include "rutile.backupSecretRef" $ | nindent 16 }}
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
            - {name: backups, persistentVolumeClaim: {claimName: {{ with $backup.sharedClaimName }}{{ quote . }}{{ else }}{{ $name }}-backups{{ end }}}}
            {{- end }}
            {{- include "rutile.secretVolumes" $secrets | nindent 12 }}
            {{- with $backup.extraVolumes }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
{{- end }}
{{- end }}
