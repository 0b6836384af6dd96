# pgtorii in front of the cluster "pg" of CloudNativePG. With Zalando's operator the services are called pg and pg-repl, and the
# secret postgres.pg.credentials.postgresql.acid.zalan.do. docs/containers.md describes what to change.
apiVersion: v1
kind: ConfigMap
metadata:
  name: pgtorii
  labels: {app.kubernetes.io/name: pgtorii}
data:
  pgpool.conf: |
    # The operator promotes, and its services follow.
    cluster_manager = none
    backend_hostname0 = 'pg-rw'
    backend_port0 = 5432
    backend_weight0 = 0
    backend_flag0 = 'ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER'
    backend_hostname1 = 'pg-ro'
    backend_port1 = 5432
    backend_weight1 = 1
    backend_flag1 = 'DISALLOW_TO_FAILOVER'
    backend_ssl_mode = require
    sr_check_period = 0
    health_check_period = 5
    health_check_timeout = 5

    # 3 pods (while one is replaced) * 15 * 2 connections: below the 97 that PostgreSQL accepts by default
    num_init_children = 15
    max_pool = 2
    worker_threads = 2
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: pgtorii
  labels: {app.kubernetes.io/name: pgtorii}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: pgtorii}
  template:
    metadata:
      labels: {app.kubernetes.io/name: pgtorii}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      # 10 s of preStop, then SIGINT: clients get an error and reconnect.
      terminationGracePeriodSeconds: 40
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: pgtorii}
      containers:
        - name: pgtorii
          image: registry.example.com/pgtorii:0.2.0
          env:
            # An application user. Other users are listed in PGPOOL_POSTGRES_CUSTOM_USERS, or passed through to the primary.
            - name: PGPOOL_HEALTH_CHECK_USER
              valueFrom: {secretKeyRef: {name: pg-app, key: username}}
            - name: PGPOOL_HEALTH_CHECK_PASSWORD
              valueFrom: {secretKeyRef: {name: pg-app, key: password}}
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
              exec: {command: [/usr/local/bin/entrypoint, drain, "10"]}
          resources:
            requests: {cpu: 250m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/pgtorii, readOnly: true}
            - {name: run, mountPath: /run/pgtorii}
            - {name: state, mountPath: /var/lib/pgtorii}
      volumes:
        - name: configuration
          configMap: {name: pgtorii}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        - name: state
          emptyDir: {sizeLimit: 16Mi}
---
apiVersion: v1
kind: Service
metadata:
  name: pgtorii
  labels: {app.kubernetes.io/name: pgtorii}
spec:
  selector: {app.kubernetes.io/name: pgtorii}
  ports:
    - {name: postgresql, port: 5432, targetPort: postgresql}
    - {name: http, port: 9990, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pgtorii
  labels: {app.kubernetes.io/name: pgtorii}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: pgtorii}
