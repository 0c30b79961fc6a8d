{{- range $role := list "node" "router" }}
{{- $labels := include "bailiwick.labels" (list $ $role) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "bailiwick.name" $ }}{{ ternary "" "-router" (eq $role "node") }}
  labels: {{ $labels }}
spec:
  clusterIP: None
  # Nodes must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: {{ $labels }}
  ports:
    {{- if eq $role "node" }}
    - {name: peers, port: 7000, protocol: UDP}
    - {name: edge, port: 7100}
    - {name: admin, port: 7200}
    {{- else }}
    - {name: admin, port: 9080}
    {{- end }}
{{- end }}
{{- range .Values.regions }}
{{- $labels := include "bailiwick.labels" (list $ "router" .name) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}-public
  labels: {{ $labels }}
  annotations: {{ toJson $.Values.router.service.annotations }}
spec:
  type: {{ $.Values.router.service.type }}
  {{- if ne $.Values.router.service.type "ClusterIP" }}
  # Requests stay on the region's machines, and keep the client's address for the router's limits.
  externalTrafficPolicy: Local
  {{- end }}
  selector: {{ $labels }}
  ports:
    - {name: http, port: {{ $.Values.router.service.port }}, targetPort: http}
{{- end }}
