{{- if .Values.tls.certManager.issuerRef }}
{{- $service := printf "%s.%s" (include "pgtorii.name" .) .Release.Namespace -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "pgtorii.name" . }}
  labels:
    {{ include "pgtorii.label" . }}
spec:
  secretName: {{ include "pgtorii.tlsSecret" . }}
  issuerRef:
    {{- toYaml .Values.tls.certManager.issuerRef | nindent 4 }}
  commonName: {{ include "pgtorii.name" . }}
  dnsNames:
    - {{ include "pgtorii.name" . }}
    - {{ $service }}
    - {{ $service }}.svc
    - {{ $service }}.svc.{{ .Values.clusterDomain }}
    {{- range .Values.tls.certManager.dnsNames }}
    - {{ quote . }}
    {{- end }}
{{- end }}
