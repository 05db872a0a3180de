{{/* The prefix of all names. Selectors use it too, so several releases can share a namespace. */}}
{{- define "rutile.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* Renders the entries of a dict that are not empty. */}}
{{- define "rutile.nonEmpty" -}}
{{- range $key, $value := . }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all pods share. It takes the values. */}}
{{- define "rutile.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{- toYaml .podSecurityContext | nindent 2 }}
{{- include "rutile.nonEmpty" (pick . "imagePullSecrets" "nodeSelector" "tolerations") }}
{{- end }}

{{- define "rutile.containerSecurity" -}}
securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}

{{/* The resources of a container that runs a few commands. */}}
{{- define "rutile.smallResources" -}}
resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}
{{- end }}

{{/* The spec of a claim. It takes a `storage` value. */}}
{{- define "rutile.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ .size }}}
{{- end }}

{{/* These two take a dict from volume names to Secret names, and skip the empty ones. */}}
{{- define "rutile.secretVolumes" -}}
{{- range $volume, $secret := . }}
{{- if $secret }}
- {name: {{ $volume }}, secret: {secretName: {{ quote $secret }}, defaultMode: 288}}  # Mode 0440.
{{- end }}
{{- end }}
{{- end }}

{{- define "rutile.secretMounts" -}}
{{- range $volume, $secret := . }}
{{- if $secret }}
- {name: {{ $volume }}, mountPath: /etc/rutile/{{ $volume }}, readOnly: true}
{{- end }}
{{- end }}
{{- end }}

{{/* The credentials of Rutile's commands. It takes the same dict. */}}
{{- define "rutile.secretEnv" -}}
{{- if .tls }}
- {name: RUTILE_TLS_CA, value: /etc/rutile/tls/ca.crt}
- {name: RUTILE_TLS_CERT, value: /etc/rutile/tls/tls.crt}
- {name: RUTILE_TLS_KEY, value: /etc/rutile/tls/tls.key}
{{- end }}
{{- if .access }}
- {name: RUTILE_TOKEN_FILE, value: /etc/rutile/access/secret}
{{- end }}
{{- if .backup }}
- {name: RUTILE_BACKUP_KEY_FILE, value: /etc/rutile/backup/key}
{{- end }}
{{- end }}
