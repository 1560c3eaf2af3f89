{{- if and .Values.tls.enabled .Values.tls.certManager.issuerRef -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "sett.metadata" (list . "") | nindent 2 }}
spec:
  secretName: {{ include "sett.tlsSecret" . }}
  issuerRef:
    {{- toYaml .Values.tls.certManager.issuerRef | nindent 4 }}
  dnsNames: {{ include "sett.tlsNames" . }}
  ipAddresses: [127.0.0.1]
  # With tls.clientAuth, the jobs show this certificate to the nodes.
  usages: [digital signature, key encipherment, server auth, client auth]
{{- end }}
