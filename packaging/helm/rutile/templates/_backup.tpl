{{/*
`helm upgrade --reuse-values` omits the values that an earlier chart did not have, so all of these may be missing:
runner, every, retention, scheduleFlags, endpoint and sharedClaimName.
*/}}

{{/* The entry of external-storage that allows the location, or nothing if the nodes cannot open it. It takes `backup`. */}}
{{- define "rutile.backupStorage" -}}
{{- $parts := splitList "://" .location }}
{{- if regexMatch "[,?@]" .location }}
{{- else if hasPrefix "/" .location }}
  {{- if .sharedClaimName }}{{ .location }}{{ end }}
{{- else if .endpoint }}
  {{- printf "%s+%s/%s" (first $parts) (trimSuffix "/" .endpoint) (last $parts) | trimPrefix "s3+" }}
{{- else if ne (first $parts) "azure" }}
  {{- .location }}
{{- end }}
{{- end }}

{{/*
Renders "true" if the cluster runs the backups. With the runner `auto`, a release keeps the runner that its ConfigMap
records, because a change would alter the retention and turn raw-history on.
*/}}
{{- define "rutile.clusterBacksUp" -}}
{{- $backup := .Values.backup }}
{{- $runner := $backup.runner | default "auto" }}
{{- if not (and $backup.enabled (include "rutile.backupStorage" $backup)) }}
{{- else if ne $runner "auto" }}
  {{- if eq $runner "cluster" }}true{{ end }}
{{- else }}
  {{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (print (include "rutile.name" .) "-backup") }}
  {{- if $installed }}
    {{- if eq (dig "data" "BACKUP_RUNNER" "" $installed) "cluster" }}true{{ end }}
  {{- else if and (eq $backup.schedule "0 2 * * *") (eq (int $backup.keep) 14) (not $backup.flags) -}}
    true
  {{- end }}
{{- end }}
{{- end }}

{{/* The service account of the nodes, unless the chart creates one. */}}
{{- define "rutile.nodeAccount" -}}
{{- if .Values.serviceAccountName }}
  {{- .Values.serviceAccountName }}
{{- else if include "rutile.clusterBacksUp" . }}
  {{- .Values.backup.serviceAccountName | default "" }}
{{- end }}
{{- end }}

{{/* The entry of envFrom with the bucket's credentials. */}}
{{- define "rutile.backupSecretRef" -}}
- secretRef:
    name: {{ .Values.backup.envSecretName | default (print (include "rutile.name" .) "-backup") | quote }}
    optional: {{ empty .Values.backup.envSecretName }}
{{- end }}

{{/*
The values that the nodes' pods take from both the top level and `backup`, as JSON. The nodes' own entries win, so a
volume or a label may be listed in both places.
*/}}
{{- define "rutile.nodeValues" -}}
{{- $node := dict "settings" dict "podLabels" dict "podAnnotations" dict "extraVolumes" list "extraVolumeMounts" list }}
{{- range $key := keys $node }}
  {{- with get $.Values $key }}{{ $_ := set $node $key (deepCopy .) }}{{ end }}
{{- end }}
{{- if include "rutile.clusterBacksUp" . }}
  {{- $backup := deepCopy .Values.backup }}
  {{- $allowed := list (get $node.settings "external-storage") (include "rutile.backupStorage" $backup) }}
  {{- $_ := set $node.settings "external-storage" (compact $allowed | join ",") }}
  {{- $_ := merge $node (pick $backup "podLabels" "podAnnotations") }}
  {{- range $key, $id := dict "extraVolumes" "name" "extraVolumeMounts" "mountPath" }}
    {{- $taken := list }}
    {{- range get $node $key }}{{ $taken = append $taken (get . $id) }}{{ end }}
    {{- range get $backup $key | default list }}
      {{- if not (has (get . $id) $taken) }}{{ $_ := set $node $key (append (get $node $key) .) }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toJson $node }}
{{- end }}
