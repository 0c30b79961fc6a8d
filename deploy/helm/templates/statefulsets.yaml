{{- range $region := .Values.regions }}
{{- range $role := list "node" "router" }}
{{- $isNode := eq $role "node" }}
{{- $values := get $.Values $role }}
{{- $labels := include "bailiwick.labels" (list $ $role $region.name) }}
{{- $env := $values.env | default dict }}
{{- $backup := $values.backup | default dict }}
{{- with $backup.place }}
{{- $env = merge (dict "BAILIWICK_NODE_STORAGE__BACKUP" . "BAILIWICK_NODE_STORAGE__BACKUP_DAYS" (dig "days" 7 $backup)) $env }}
{{- end }}
{{- /* Probes don't reach a pod's loopback address. The network policies guard these ports. */}}
{{- $admin := ternary (dict "BAILIWICK_NODE_LISTEN__ADMIN" "0.0.0.0:7200") (dict "BAILIWICK_ROUTER_ADMIN_LISTEN" "0.0.0.0:9080") $isNode }}
{{- $env = merge (dict) $env $admin }}
{{- /* The images of 0.1 and 0.2 both have this tag. They refuse settings that they don't know. */}}
{{- if eq $.Values.image.tag "0.1.0" }}
{{- $env = omit $env "BAILIWICK_ROUTER_LIMITS__STOP_DELAY_MS" }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ printf "%s%s" $region.name (ternary "" "-router" $isNode) | quote }}
  labels: {{ $labels }}
spec:
  serviceName: {{ include "bailiwick.name" $ }}{{ ternary "" "-router" $isNode }}
  replicas: {{ ternary $region.nodes $region.routers $isNode }}
  # A node is not ready without a quorum, so no pod may wait for another.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  {{- if and $isNode (include "bailiwick.manualRestartReason" $) }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  # These are the defaults. OnDelete forbids `rollingUpdate`, and Helm removes only fields that it has set.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      {{- with $values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      # A Service's variables could begin with BAILIWICK_ROUTER_, and would count as unknown settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 20
      imagePullSecrets: {{ toJson $.Values.image.pullSecrets }}
      nodeSelector: {{ toJson ($region.nodeSelector | default dict) }}
      tolerations: {{ toJson ($values.tolerations | default list) }}
      {{- if and $isNode (not $values.shareMachines) }}
      # A machine with two voters would take a quorum with it. A group's voters stand in all regions.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {{ include "bailiwick.labels" (list $ $role) }}}
      {{- end }}
      # The skew counts tainted machines too, so DoNotSchedule would leave pods pending.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $labels }}}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $labels }}}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each mount opens the key files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- with $values.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: {{ $role }}
          image: {{ printf "%s:%s" $.Values.image.repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args:
            - join
            - --invitation-file=/run/secrets/invitation
            {{- if $isNode }}
            - --host=$(POD_NAME).{{ include "bailiwick.hostSuffix" $ }}
            {{- else }}
            - --bind=0.0.0.0
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- range $name, $value := $env }}
            - {name: {{ quote $name }}, value: {{ quote $value }}}
            {{- end }}
          {{- with $backup.credentialsSecret }}
          envFrom: [{secretRef: {name: {{ quote . }}}}]
          {{- end }}
          ports:
            {{- if $isNode }}
            - {name: peers, containerPort: 7000, protocol: UDP}
            - {name: edge, containerPort: 7100}
            - {name: admin, containerPort: 7200}
            {{- else }}
            - {name: http, containerPort: 8080}
            - {name: admin, containerPort: 9080}
            {{- end }}
          # The ports are closed while the process enrols or rebuilds its state: allow 30 minutes.
          startupProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
            timeoutSeconds: 3
          resources: {{ toJson ($values.resources | default dict) }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            # A pod sees only its own invitation. The first node's holds the domain's keys.
            - {name: invitations, mountPath: /run/secrets/invitation, subPathExpr: $(POD_NAME), readOnly: true}
            - {name: tmp, mountPath: /tmp}
            - {name: identity, mountPath: /etc/bailiwick}
            {{- if $isNode }}
            - {name: data, mountPath: /var/lib/bailiwick}
            {{- end }}
            {{- if $values.filesSecret }}
            - {name: files, mountPath: /run/secrets/files, readOnly: true}
            {{- end }}
            {{- range $values.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- range $values.volumes }}
        - {{ toJson . }}
        {{- end }}
        - {name: invitations, secret: {secretName: {{ include "bailiwick.secret" $ | quote }}}}
        - {name: tmp, emptyDir: {medium: Memory, sizeLimit: 64Mi}}
        {{- with $values.filesSecret }}
        # Root owns the files, so the process reads them through its group: 288 is the mode 0440.
        - {name: files, secret: {secretName: {{ quote . }}, defaultMode: 288}}
        {{- end }}
  volumeClaimTemplates:
    {{- include "bailiwick.claim" (list "identity" $.Values.identity) | nindent 4 }}
    {{- if $isNode }}
    {{- include "bailiwick.claim" (list "data" $values.data) | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
