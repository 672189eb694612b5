{{- $name := include "name" . }}
{{- $most := 16 }}
{{- if or (lt (int .Values.replicas) 1) (gt (int .Values.replicas) $most) }}
{{- fail "a cluster has 1 to 16 replicas" }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod becomes ready alone.  Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "labels" . | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: postgres
        {{- if .Values.metrics.enabled }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "9187"
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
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
                matchLabels: {{- include "selector" $ | nindent 18 }}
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
      containers:
        - name: postgres
          {{- include "container" . | nindent 10 }}
          args:
            - postgres
            {{- if .Values.tls.enabled }}
            - --ssl=on
            - --ssl_cert_file=/etc/pg_tls/tls.crt
            - --ssl_key_file=/etc/pg_tls/tls.key
            {{- end }}
            {{- range $setting, $value := .Values.settings }}
            - {{ print "--" $setting "=" $value | quote }}
            {{- end }}
          env:
            - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
            - {name: POSTGRES_DB, value: {{ quote .Values.database }}}
            - {name: POSTGRES_PASSWORD, valueFrom: {{ include "password" (list . "postgres-password") }}}
            - {name: MONITOR_PASSWORD, valueFrom: {{ include "password" (list . "monitor-password") }}}
            - {name: QUORUM_PASSWORD, valueFrom: {{ include "password" (list . "peer-password") }}}
            - {name: QUORUM_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: QUORUM_HOST, value: "$(QUORUM_NAME).{{ $name }}-nodes.{{ include "domain" . }}"}
            - {name: QUORUM_PEERS, value: {{ include "hosts" (list . .Values.replicas) | quote }}}
            # A new pod must be able to join before the others have restarted with its name.
            - {name: QUORUM_ALLOW, value: "0.0.0.0/0,::/0,{{ include "hosts" (list . $most) }}"}
            {{- if .Values.heal }}
            - {name: QUORUM_HEAL, value: "on"}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: QUORUM_TLS, value: sslmode=verify-full sslrootcert=/etc/pg_tls/ca.crt}
            {{- end }}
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
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: socket, mountPath: /var/run/postgresql}
            - {name: shm, mountPath: /dev/shm}
            - {name: tmp, mountPath: /tmp}
            - {name: init, mountPath: /docker-entrypoint-initdb.d, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/pg_tls, readOnly: true}
            {{- end }}

        - name: label-writer
          {{- include "container" . | nindent 10 }}
          command:
            - pg-quorum-label-writer
            - $(POD)
            {{- range until (int .Values.replicas) }}
            - {{ $name }}-{{ . }}
            {{- end }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: PGHOST, value: 127.0.0.1}
            - {name: PGDATABASE, value: {{ quote .Values.database }}}
            - {name: PGUSER, value: quorum_monitor}
            - {name: PGPASSWORD, valueFrom: {{ include "password" (list . "monitor-password") }}}
          resources: {{ toJson .Values.sidecarResources }}
          volumeMounts:
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
        {{- if .Values.metrics.enabled }}

        - name: metrics
          {{- include "container" . | nindent 10 }}
          command: [prometheus-postgres-exporter, --extend.query-path=/usr/share/pg_quorum/queries.yaml]
          env:
            - {name: DATA_SOURCE_URI, value: "127.0.0.1:5432/{{ urlquery .Values.database }}?sslmode=disable"}
            - {name: DATA_SOURCE_USER, value: quorum_monitor}
            - {name: DATA_SOURCE_PASS, valueFrom: {{ include "password" (list . "monitor-password") }}}
          ports:
            - {name: metrics, containerPort: 9187}
          resources: {{ toJson .Values.sidecarResources }}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: shm, emptyDir: {medium: Memory}}
        - {name: tmp, emptyDir: {}}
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
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
