{{- /* Lets the nodes' init container read the zone of its machine. */}}
{{- if .Values.zones.kubectlImage }}
{{- $name := include "rutile.name" . }}
{{- $role := printf "rutile:%s:%s" .Release.Namespace $name }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $role }}}
subjects:
  - kind: ServiceAccount
    name: {{ include "rutile.nodeAccount" . | default $name | quote }}
    namespace: {{ quote .Release.Namespace }}
{{- if not (include "rutile.nodeAccount" .) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
{{- end }}
{{- end }}
