{{- $name := include "sett.fullname" . }}
{{- $set := list $name (toString .Values.replicaCount) "--domain" (include "sett.domain" .) -}}
{{- /*
The StatefulSet ends surplus pods all at once, so their members must go first. The hook is in every revision, because a rollback
runs the hooks of the revision that it returns to. If it fails, Helm changes nothing.
*/ -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "sett.metadata" (list . "-scale-down") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  # A hook that Helm has given up on must not remove members later.
  activeDeadlineSeconds: 240
  template:
    {{- include "sett.jobTemplate" (list . (concat (list "scale" "down") $set (list "--timeout" "1m"))) | nindent 4 }}
{{- if gt (int .Values.replicaCount) 1 }}
{{- /*
A pod on the volume of a removed member is ready only after it was added again. A hook can't do that, because `helm --wait` and
Argo CD run hooks only when all pods are ready. A Job can't be changed, so its name differs in each revision and with its content.
*/}}
{{- $template := include "sett.jobTemplate" (list . (concat (list "scale" "up") $set (list "--timeout" "30m"))) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "sett.metadata" (list . (printf "-scale-up-%s" (print .Release.Revision $template | sha256sum | trunc 6))) | nindent 2 }}
spec:
  backoffLimit: 3
  template:
    {{- $template | nindent 4 }}
{{- end }}
