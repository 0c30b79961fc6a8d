{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $names := prepend $policy.namespaces .Release.Namespace }}
{{- $match := dict "key" "kubernetes.io/metadata.name" "operator" "In" "values" $names }}
{{- $namespaces := dict "matchExpressions" (list $match) }}
{{- $pods := dict }}
{{- $node := include "bailiwick.labels" (list . "node") | fromJson }}
{{- $router := include "bailiwick.labels" (list . "router") | fromJson }}
{{- range $key, $labels := dict "own" $node "nodes" (omit $node "bailiwick/domain") "routers" (omit $router "bailiwick/domain") }}
{{- $_ := set $pods $key (list (dict "namespaceSelector" $namespaces "podSelector" (dict "matchLabels" $labels))) }}
{{- end }}
{{- $ownNodes := concat $pods.own $policy.ownNodes }}
{{- $allNodes := concat $pods.nodes $policy.ownNodes $policy.foreignNodes }}
{{- range $role, $labels := dict "node" $node "router" $router }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "bailiwick.name" $ }}-{{ $role }}
  labels: {{ toJson $labels }}
spec:
  podSelector:
    matchLabels: {{ toJson $labels }}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- if eq $role "node" }}
    # All domains share the groups control and catalog.
    - ports: [{port: 7000, protocol: UDP}]
      from: {{- toYaml $allNodes | nindent 8 }}
    # No node of another domain gets in here.
    - ports: [{port: 7100, protocol: TCP}]
      from: {{- concat $ownNodes $pods.routers $policy.routers $policy.operators | toYaml | nindent 8 }}
    {{- else }}
    - ports: [{port: 8080, protocol: TCP}]
    {{- end }}
    {{- /* An empty list of peers would admit everybody. */}}
    {{- with $policy.monitoring }}
    - ports: [{port: admin, protocol: TCP}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
  egress:
    {{- if eq $role "node" }}
    - ports: [{port: 7000, protocol: UDP}]
      to: {{- toYaml $allNodes | nindent 8 }}
    {{- end }}
    - ports: [{port: 7100, protocol: TCP}]
      to: {{- ternary $ownNodes $allNodes (eq $role "node") | toYaml | nindent 8 }}
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- with $policy.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
