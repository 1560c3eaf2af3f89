{{- /*
Each pod has a file of its own, and bootstrap-expect is the number of files. So pod i always expects more than i nodes, and a
cluster forms only when the pods 0 to replicaCount-1 are all empty. Pods that are added later can't form a second one: a pod
that sees an outdated ConfigMap, or that kubectl scale has added, has no file and does not start.

The number is not in the pod template, so that scaling restarts no pod.

With secure, only a person forms the cluster. A job could not tell the first install from one after the loss of all volumes.
*/ -}}
{{- $settings := include "sett.settings" . | fromYaml }}
{{- $_ := set $settings "bootstrap-expect" (ternary (int .Values.replicaCount) 0 (and .Values.bootstrap (not .Values.secure))) -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "sett.metadata" (list . "") | nindent 2 }}
data:
  {{- range until (int .Values.replicaCount) }}
  {{ include "sett.fullname" $ }}-{{ . }}.yaml: |
    {{- toYaml $settings | nindent 4 }}
  {{- end }}
