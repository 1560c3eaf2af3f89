{{- /*
Each pod has a file of its own, so a pod that kubectl scale has added does not start. It would become a member, and nothing
would remove that member when the pod goes.
*/ -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "sett.metadata" (list . "") | nindent 2 }}
data:
  {{- range until (int .Values.replicaCount) }}
  {{ include "sett.fullname" $ }}-{{ . }}.yaml: |
    {{- include "sett.settings" $ | nindent 4 }}
  {{- end }}
