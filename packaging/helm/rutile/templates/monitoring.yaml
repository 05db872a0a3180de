{{- /* The chart's directory `monitoring` is a link to packaging/monitoring. `helm package` copies its files. */}}
{{- $name := include "rutile.name" . }}
{{- $missing := "the chart lacks its directory `monitoring`; copy the chart with `helm package` or `cp -rL`" }}
{{- if .Values.monitoring.prometheus }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  podMetricsEndpoints:
    - port: status
      relabelings:
        - {action: replace, targetLabel: job, replacement: rutile}  # The alerts expect this job.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}  # Addresses change.
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec: {{- .Files.Get "monitoring/alerts.yml" | required $missing | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {grafana_dashboard: "1"}
data:
  rutile.json: | {{- .Files.Get "monitoring/dashboard.json" | required $missing | nindent 4 }}
{{- end }}
