{{- $name := include "pg-quorum.name" . }}
{{- $most := 16 }}
{{- $backup := .Values.backup | default dict }}
{{- $restore := .Values.restore | default dict }}
{{- $settings := .Values.settings | default dict }}
{{- if not (contains "/run/postgresql" (get $settings "unix_socket_directories" | default "/run/postgresql")) }}
{{- fail "unix_socket_directories must contain /var/run/postgresql, where the other containers log in" }}
{{- end }}
{{- if and $backup.enabled (pick $settings "archive_mode" "archive_command" "archive_library") }}
{{- fail "with backup.enabled, the chart sets up archiving; remove it from settings" }}
{{- end }}
{{- if or (lt (int .Values.replicas) 1) (gt (int .Values.replicas) $most) }}
{{- fail "a cluster has 1 to 16 replicas" }}
{{- end }}
{{- if $backup.enabled }}
{{- range $kind, $schedule := $backup.schedule }}
{{- if $schedule }}{{ include "pg-quorum.checkSchedule" (list $kind $schedule) }}{{ end }}
{{- end }}
{{- end }}
{{- include "pg-quorum.checkPods" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "pg-quorum.metadata" . | nindent 2 }}
  {{- with .Values.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod becomes ready alone.  Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "pg-quorum.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "pg-quorum.labels" . | fromYaml) (.Values.podLabels | default dict) | toJson }}
      {{- $annotations := dict "kubectl.kubernetes.io/default-container" "postgres" }}
      {{- if and .Values.metrics.enabled (not (.Values.metrics.podMonitor).enabled) }}
      {{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9187") }}
      {{- end }}
      annotations: {{ mergeOverwrite $annotations (.Values.podAnnotations | default dict) | toJson }}
    spec:
      serviceAccountName: {{ include "pg-quorum.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- with .Values.topologyKey }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ . }}
              labelSelector:
                matchLabels: {{- include "pg-quorum.selector" $ | nindent 18 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
        fsGroupChangePolicy: OnRootMismatch
        {{- with .Values.runAsUser }}
        runAsUser: {{ int . }}
        runAsGroup: {{ int . }}
        {{- end }}
        {{- with .Values.fsGroup }}
        fsGroup: {{ int . }}
        {{- end }}
      {{- if $restore.enabled }}
      initContainers:
        - name: restore
          {{- include "pg-quorum.container" . | nindent 10 }}
          command:
            - pg-quorum-backup
            - restore
            - {{ print "--target=" (required "set restore.target to a time, or to \"latest\"" $restore.target) | quote }}
            {{- with $restore.path }}
            - {{ print "--path=" . | quote }}
            {{- end }}
            {{- with $restore.stanza }}
            - {{ print "--stanza=" . | quote }}
            {{- end }}
          env:
            {{- include "pg-quorum.dataVariables" . | nindent 12 }}
            {{- include "pg-quorum.peerVariables" . | nindent 12 }}
            {{- include "pg-quorum.extraVariables" . | nindent 12 }}
          resources: {{ toJson $backup.resources }}
          volumeMounts: {{- include "pg-quorum.dataMounts" . | nindent 12 }}
      {{- end }}
      containers:
        - name: postgres
          {{- include "pg-quorum.container" . | nindent 10 }}
          args:
            - postgres
            {{- if .Values.tls.enabled }}
            - --ssl=on
            - --ssl_cert_file=/etc/pg_tls/tls.crt
            - --ssl_key_file=/etc/pg_tls/tls.key
            {{- end }}
            {{- if $backup.enabled }}
            - --archive_mode=on
            - --archive_command=pg-quorum-pgbackrest archive-push %p
            {{- if not (hasKey $settings "archive_timeout") }}
            - --archive_timeout=60
            {{- end }}
            {{- end }}
            {{- range .Values.loginRules }}
            - {{ print "--login-rule=" . | replace "$" "$$" | quote }}
            {{- end }}
            {{- range $setting, $value := $settings }}
            - {{ print "--" $setting "=" $value | quote }}
            {{- end }}
          env:
            {{- include "pg-quorum.dataVariables" . | nindent 12 }}
            {{- include "pg-quorum.peerVariables" . | nindent 12 }}
            - {name: POSTGRES_PASSWORD, valueFrom: {{ include "pg-quorum.password" (list . "postgres-password") }}}
            - {name: MONITOR_PASSWORD, valueFrom: {{ include "pg-quorum.password" (list . "monitor-password") }}}
            {{- with (.Values.application).user }}
            - {name: APPLICATION_USER, value: {{ replace "$" "$$" . | quote }}}
            - name: APPLICATION_PASSWORD
              valueFrom: {{ include "pg-quorum.password" (list $ "application-password") }}
            {{- end }}
            # A new pod must be able to join before the others have restarted with its name.
            - {name: QUORUM_ALLOW, value: "0.0.0.0/0,::/0,{{ include "pg-quorum.hosts" (list . $most) }}"}
            {{- if .Values.heal }}
            - {name: QUORUM_HEAL, value: "on"}
            {{- end }}
            {{- if $backup.enabled }}
            # The container "backup" notices a rebuilt node by itself.
            - {name: QUORUM_HEAL_AFTER, value: "true"}
            {{- end }}
            {{- include "pg-quorum.extraVariables" . | nindent 12 }}
          ports:
            - {name: postgresql, containerPort: 5432}
          readinessProbe:
            exec: {command: [pg-quorum-entrypoint, quorumctl, probe, ready]}
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 2
          livenessProbe:
            exec: {command: [pg-quorum-entrypoint, quorumctl, probe, alive]}
            periodSeconds: 30
            timeoutSeconds: 20
            failureThreshold: 4
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: shm, mountPath: /dev/shm}
            - {name: init, mountPath: /docker-entrypoint-initdb.d, readOnly: true}
            {{- include "pg-quorum.dataMounts" . | nindent 12 }}

        # This container and "backup" log in on the socket, without a password, so that a changed one cannot stop them.
        - name: label-writer
          {{- include "pg-quorum.container" . | nindent 10 }}
          command:
            - pg-quorum-label-writer
            - $(POD)
            {{- range until (int .Values.replicas) }}
            - {{ $name }}-{{ . }}
            {{- end }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: PGHOST, value: /var/run/postgresql}
            - {name: PGDATABASE, value: {{ quote .Values.database }}}
            - {name: PGUSER, value: quorum_monitor}
          resources: {{ toJson .Values.sidecarResources }}
          volumeMounts:
            - {name: socket, mountPath: /var/run/postgresql, readOnly: true}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
        {{- if .Values.metrics.enabled }}

        # The exporter is open to the network, so it must not have the socket, which admits a superuser.
        # Its /probe would send PGPASSWORD to any target, but a password file names the one host.
        - name: metrics
          {{- include "pg-quorum.container" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              install -m 600 /dev/null "$PGPASSFILE"
              printenv MONITOR_PASSWORD | sed 's/[\\:]/\\&/g; s/^/127.0.0.1:5432:*:quorum_monitor:/' >"$PGPASSFILE"
              exec prometheus-postgres-exporter --extend.query-path=/usr/share/pg_quorum/queries.yaml
          env:
            - {name: DATA_SOURCE_NAME, value: host=127.0.0.1 user=quorum_monitor sslmode=disable}
            - {name: MONITOR_PASSWORD, valueFrom: {{ include "pg-quorum.password" (list . "monitor-password") }}}
            - {name: PGPASSFILE, value: /run/exporter/pgpass}
            - {name: PGDATABASE, value: {{ quote .Values.database }}}
          ports:
            - {name: metrics, containerPort: 9187}
          resources: {{ toJson .Values.sidecarResources }}
          volumeMounts:
            - {name: exporter, mountPath: /run/exporter}
        {{- end }}
        {{- if $backup.enabled }}

        - name: backup
          {{- include "pg-quorum.container" . | nindent 10 }}
          command:
            - pg-quorum-backup
            - schedule
            - {{ print "--full=" (required "set backup.schedule.full" ($backup.schedule).full) | quote }}
            {{- with ($backup.schedule).differential }}
            - {{ print "--differential=" . | quote }}
            {{- end }}
          env:
            {{- include "pg-quorum.dataVariables" . | nindent 12 }}
            {{- include "pg-quorum.extraVariables" . | nindent 12 }}
          resources: {{ toJson $backup.resources }}
          volumeMounts: {{- include "pg-quorum.dataMounts" . | nindent 12 }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: shm, emptyDir: {medium: Memory}}
        - {name: tmp, emptyDir: {}}
        - {name: exporter, emptyDir: {medium: Memory}}
        - {name: init, configMap: {name: {{ $name }}-init}}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.existingSecret | default (print $name "-tls") }}
            defaultMode: 416  # 0640, which the server accepts for a key that belongs to root
        {{- end }}
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- if and (or $backup.enabled $restore.enabled) $backup.existingSecret }}
        - {name: backup, secret: {secretName: {{ quote $backup.existingSecret }}}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
