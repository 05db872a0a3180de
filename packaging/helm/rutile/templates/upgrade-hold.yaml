{{- /* Holds the cluster version before the first pod gets another image, so that `helm rollback` keeps working. */}}
{{- $name := include "rutile.name" . }}
{{- $secrets := dict "tls" .Values.tls.secretName "access" .Values.accessControl.secretName }}
{{- $containers := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "containers" list }}
{{- if and $containers (ne (first $containers).image .Values.image) (ne (toString .Values.holdUpgrades) "false") -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-upgrade-hold
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ $name }}-upgrade-hold}
    spec:
      restartPolicy: Never
      {{- include "rutile.pod" .Values | nindent 6 }}
      containers:
        - name: hold
          image: {{ quote .Values.image }}
          command:
            - sh
            - -c
            - rutile upgrade hold || { echo "to change the image without a hold, set holdUpgrades=false" >&2; exit 1; }
          env:
            - {name: RUTILE_ENDPOINTS, value: "{{ $name }}-client:20160"}
            {{- include "rutile.secretEnv" $secrets | nindent 12 }}
          {{ include "rutile.smallResources" . }}
          {{ include "rutile.containerSecurity" . }}
          volumeMounts: {{- include "rutile.secretMounts" $secrets | nindent 12 }}
      volumes: {{- include "rutile.secretVolumes" $secrets | nindent 8 }}
{{- end }}
