# For the Prometheus operator. Its `serviceMonitorSelector` may require an additional label.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: pgtorii
  labels: {app.kubernetes.io/name: pgtorii}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: pgtorii}
  endpoints:
    - {port: http, path: /metrics, interval: 15s}
