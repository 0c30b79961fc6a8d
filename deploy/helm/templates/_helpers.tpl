{{- define "bailiwick.name" -}}
bailiwick-{{ .Values.domain }}
{{- end }}

{{- define "bailiwick.hostSuffix" -}}
{{ .Values.hostSuffix | default (printf "%s.%s.svc.cluster.local" (include "bailiwick.name" .) .Release.Namespace) }}
{{- end }}

{{- define "bailiwick.secret" -}}
{{ .Values.invitationsSecret | default (printf "%s-invitations" (include "bailiwick.name" .)) }}
{{- end }}

{{/* The labels of a role in a domain, on one line. Takes a list: the root, the role, and perhaps a region. */}}
{{- define "bailiwick.labels" -}}
{{- $labels := dict "app.kubernetes.io/name" "bailiwick" "app.kubernetes.io/component" (index . 1) }}
{{- $_ := set $labels "bailiwick/domain" (first .).Values.domain }}
{{- if gt (len .) 2 }}{{ $_ := set $labels "bailiwick/region" (index . 2) }}{{ end }}
{{- toJson $labels }}
{{- end }}

{{/*
The reason why Kubernetes must not restart the nodes, or nothing. It would roll all regions at once, and a group has
a voter in each. Within a region it stops the highest pod even while a lower one is down.
*/}}
{{- define "bailiwick.manualRestartReason" -}}
{{- if gt (len .Values.regions) 1 -}}
The domain has several regions
{{- else }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (first .Values.regions).name }}
{{- if lt (int .status.readyReplicas) (int .spec.replicas) -}}
A node is not ready
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* A volume claim. Takes a list: its name and its values. */}}
{{- define "bailiwick.claim" -}}
- metadata: {name: {{ first . }}}
  spec:
    accessModes: [ReadWriteOnce]
    resources: {requests: {storage: {{ (last .).size }}}}
    {{- with (last .).storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
{{- end }}
