{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "sett.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "sett.nodeSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The nodes and the jobs.
    - from:
        - podSelector:
            matchLabels:
              {{- include "sett.releaseLabels" . | nindent 14 }}
    - ports: [{port: 8080}, {port: 2379}]
      {{- with .Values.networkPolicy.clients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: 8090}]
      {{- with .Values.networkPolicy.monitoring }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
