{{- $name := include "pgtorii.name" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{ include "pgtorii.label" . }}
spec:
  replicas: {{ .Values.replicaCount }}
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      {{ include "pgtorii.label" . }}
  template:
    metadata:
      labels:
        {{ include "pgtorii.label" . }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/configuration: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: {{ .Values.serviceAccount.automountToken }}
      {{- if or .Values.serviceAccount.create .Values.serviceAccount.name }}
      serviceAccountName: {{ .Values.serviceAccount.name | default $name | quote }}
      {{- end }}
      # preStop, then SIGINT and shutdown_timeout, and a margin.
      terminationGracePeriodSeconds: {{ add .Values.termination.drainSeconds .Values.termination.shutdownSeconds 10 }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" "initContainers" }}
      {{- if get $.Values . }}
      {{- pick $.Values . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      topologySpreadConstraints:
        {{- range .Values.topologyKeys }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{ include "pgtorii.label" $ }}
        {{- end }}
      containers:
        - name: pgtorii
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            {{- range list "HEALTH" "SR" }}
            - {name: PGPOOL_{{ . }}_CHECK_USER_FILE, value: /etc/pgtorii-secrets/check/username}
            {{- if $.Values.auth.passwordKey }}
            - {name: PGPOOL_{{ . }}_CHECK_PASSWORD_FILE, value: /etc/pgtorii-secrets/check/password}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: postgresql, containerPort: 9999}
            - {name: http, containerPort: 9990}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            # /readyz would fail on all pods at once while there is no primary.
            httpGet: {path: /readyz/instance, port: http}
            periodSeconds: 5
            timeoutSeconds: 3
          lifecycle:
            preStop:
              exec: {command: [/usr/local/bin/entrypoint, drain, "{{ .Values.termination.drainSeconds }}"]}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/pgtorii, readOnly: true}
            - {name: check, mountPath: /etc/pgtorii-secrets/check, readOnly: true}
            {{- if include "pgtorii.caSecret" . }}
            - {name: server-ca, mountPath: /etc/pgtorii-secrets/server-ca, readOnly: true}
            {{- end }}
            {{- if include "pgtorii.tlsSecret" . }}
            - {name: tls, mountPath: /etc/pgtorii-secrets/tls, readOnly: true}
            {{- end }}
            - {name: run, mountPath: /run/pgtorii}
            - {name: state, mountPath: /var/lib/pgtorii}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: configuration
          {{- with .Values.auth.filesSecret }}
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: {{ $name }}}
              - secret: {name: {{ quote . }}}
          {{- else }}
          configMap: {name: {{ $name }}}
          {{- end }}
        - name: check
          secret:
            secretName: {{ include "pgtorii.checkSecret" . | quote }}
            defaultMode: 0440
            items:
              - {key: {{ quote .Values.auth.usernameKey }}, path: username}
              {{- with .Values.auth.passwordKey }}
              - {key: {{ quote . }}, path: password}
              {{- end }}
        {{- with include "pgtorii.caSecret" . }}
        - name: server-ca
          secret:
            secretName: {{ quote . }}
            # The Secret may also hold the CA's private key.
            items:
              - {key: {{ quote $.Values.cluster.tls.caKey }}, path: ca.crt}
        {{- end }}
        {{- with include "pgtorii.tlsSecret" . }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
        {{- end }}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        - name: state
          emptyDir: {sizeLimit: 16Mi}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
