{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "bailiwick.name" . }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: bailiwick, bailiwick/domain: {{ quote .Values.domain }}}
  endpoints:
    - port: admin
      interval: 15s
      # The alerts expect the jobs bailiwick-node and bailiwick-router.
      relabelings:
        - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]
          targetLabel: job
          replacement: bailiwick-$1
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
{{- with .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "bailiwick.name" $ }}
  labels: {{ toJson $.Values.monitoring.labels }}
spec: {{- nindent 2 . }}
{{- end }}
