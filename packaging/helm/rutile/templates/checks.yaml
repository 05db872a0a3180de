{{- /* Rejects the mistakes that values.schema.json cannot explain. It renders nothing. */}}
{{- $name := include "rutile.name" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" $name) }}
  {{- fail (printf "the name %q must start with a letter and have at most 40 letters, digits and dashes; set fullnameOverride" $name) }}
{{- end }}
{{- if not .Values.image }}
  {{- fail "image is required: push Rutile's image to your registry, and pass --set image=REPOSITORY:TAG" }}
{{- end }}
{{- range list "name" "data" "data-dir" "listen" "advertise" "status-listen" "cluster" "join" "zone"
               "tls-ca" "tls-cert" "tls-key" "access-control" "secret-file" "encryption-key-file" }}
  {{- if hasKey $.Values.settings . }}
    {{- fail (printf "settings.%s is set by the chart; see zones, tls, accessControl and encryption in values.yaml" .) }}
  {{- end }}
{{- end }}
{{- if hasKey .Values.settings "replicas" }}
  {{- fail "settings.replicas is not supported: `replicas` counts the nodes, and `rutile node replicas` sets each region's" }}
{{- end }}
{{- if hasKey .Values.podLabels "app.kubernetes.io/name" }}
  {{- fail "podLabels must not set app.kubernetes.io/name, by which the chart selects its pods" }}
{{- end }}
{{- $backup := .Values.backup }}
{{- if not $backup.enabled }}
{{- else if and $backup.sharedClaimName (not (hasPrefix "/" $backup.location)) }}
  {{- fail "backup.sharedClaimName needs a backup.location in /var/backups/rutile" }}
{{- else if and $backup.endpoint (hasPrefix "/" $backup.location) }}
  {{- fail "backup.endpoint needs a bucket as backup.location" }}
{{- else if and (eq (toString $backup.runner) "cluster") (not (include "rutile.backupStorage" $backup)) }}
  {{- fail "backup.runner=cluster needs a location that all nodes can open: backup.sharedClaimName, or a bucket without options; Azure also needs backup.endpoint" }}
{{- end }}
{{- if .Release.IsInstall }}
  {{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
  {{- if gt $running (int .Values.replicas) }}
    {{- fail (printf "an installation cannot decommission nodes: take the cluster over with replicas=%d, then scale in" $running) }}
  {{- end }}
{{- end }}
{{- if .Values.tidb.replicas }}
  {{- if not .Values.tidb.image }}
    {{- fail "tidb.image is required if tidb.replicas is not 0" }}
  {{- else if ne (empty .Values.tls.secretName) (empty .Values.tidb.tlsSecretName) }}
    {{- fail "set both tls.secretName and tidb.tlsSecretName, or neither" }}
  {{- else if and .Values.accessControl.secretName (not .Values.tls.secretName) }}
    {{- fail "TiDB authenticates with a certificate, so accessControl needs tls.secretName and tidb.tlsSecretName" }}
  {{- else if eq (get .Values.settings "api-version" | toString) "v2" }}
    {{- fail "TiDB needs settings.api-version v1" }}
  {{- end }}
{{- end }}
