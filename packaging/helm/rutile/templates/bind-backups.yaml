{{- /*
Most storage classes bind a claim only when a pod uses it, so `helm install --wait` would wait for the first backup.
This job uses the claim at once. A job cannot be changed, so its name depends on all that is in it.
*/}}
{{- if and .Values.backup.enabled (hasPrefix "/" .Values.backup.location) (not .Values.backup.sharedClaimName) }}
{{- $name := include "rutile.name" . }}
{{- $pod := include "rutile.pod" .Values }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-bind-backups-{{ print .Chart.Version .Values.image $pod | sha256sum | trunc 6 }}
spec:
  template:
    spec:
      restartPolicy: Never
      {{- $pod | nindent 6 }}
      containers:
        - name: bind
          image: {{ quote .Values.image }}
          command: [test, -w, /var/backups/rutile]
          {{ include "rutile.smallResources" . }}
          {{ include "rutile.containerSecurity" . }}
          volumeMounts:
            - {name: backups, mountPath: /var/backups/rutile}
      volumes:
        - {name: backups, persistentVolumeClaim: {claimName: {{ $name }}-backups}}
{{- end }}
