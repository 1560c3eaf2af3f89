{{- /*
The job that forms the cluster, once. Pods that have all lost their volumes look like new ones, so the completed job is the
record that there was a cluster. It outlives the release, as the volumes do. It is no hook, because `helm --wait` runs hooks only
when the pods are ready.

`helm template` and Argo CD can't read that record, so they get no job. For them, even a list is empty.
*/ -}}
{{- $name := include "sett.fullname" . }}
{{- $found := lookup "batch/v1" "Job" .Release.Namespace "" }}
{{- $tried := false }}
{{- $jobs := dict }}
{{- range $found.items }}
{{- if regexMatch (printf "^%s-init-[0-9a-f]{6}$" $name) .metadata.name }}
{{- $tried = true }}
{{- if dig "status" "succeeded" 0 . }}
{{- /* It stays in the release unchanged, because a Job is immutable, and a rollback must not create it again. */}}
{{- $_ := set $jobs .metadata.name (get .metadata.annotations "sett/template") }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
Without the record, the job runs for a new release, after an attempt that has failed, and for a ready cluster, which it leaves as
it is. A new cluster that needs the token of auth.existingSecret would reject it.
*/}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and $found (not $jobs) (or .Values.secure .Values.insecure) (or (not $set) $tried (dig "status" "readyReplicas" 0 $set)) }}
{{- if and (not $set) (eq (toString .Values.bootstrap) "false") }}
{{- fail "bootstrap is gone, and this install would form a new cluster unless the volumes have data: to go on, remove that value" }}
{{- end }}
{{- $args := include "sett.initArguments" (list . (printf "%s-0.%s" $name (include "sett.domain" .))) | fromJsonArray }}
{{- $template := include "sett.jobTemplate" (list . (concat $args (list "--cluster-secret-file" "/etc/sett/cluster/secret" "--timeout" "30m"))) }}
{{- $_ := set $jobs (printf "%s-init-%s" $name (randAlpha 16 | sha256sum | trunc 6)) $template }}
{{- end }}

{{- range $job, $template := $jobs }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "sett.metadata" (list $ (trimPrefix $name $job)) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    sett/template: {{ quote $template }}
spec:
  # An attempt that can't start must not form a cluster much later.
  activeDeadlineSeconds: 1800
  template:
    {{- $template | nindent 4 }}
{{- end }}
