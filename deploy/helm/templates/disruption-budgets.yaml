{{- /* A budget covers the whole domain, since a group's voters stand in all its regions. */}}
{{- range $role := list "node" "router" }}
{{- $labels := include "bailiwick.labels" (list $ $role) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "bailiwick.name" $ }}-{{ $role }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ $labels }}
{{- end }}
