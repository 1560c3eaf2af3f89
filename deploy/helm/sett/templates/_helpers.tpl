{{- define "sett.name" -}}
{{ .Values.nameOverride | default .Chart.Name }}
{{- end }}

{{/* 40 characters leave space for the suffixes of jobs and of controller revisions. */}}
{{- define "sett.fullname" -}}
{{- $name := include "sett.name" . }}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) }}
{{- $full = .Values.fullnameOverride | default $full }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $full) }}
{{- fail (printf "%q can't name a Service, which begins with a letter and has no dots: set fullnameOverride" $full) }}
{{- end }}
{{- if gt (len $full) 40 }}
{{- printf "%s-%s" ($full | trunc 33 | trimSuffix "-") ($full | sha256sum | trunc 6) }}
{{- else }}
{{- $full }}
{{- end }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "sett.domain" -}}
{{ include "sett.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "sett.scheme" -}}
{{ if or .Values.secure .Values.tls.enabled }}https{{ else }}http{{ end }}
{{- end }}

{{- define "sett.releaseLabels" -}}
app.kubernetes.io/name: {{ include "sett.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "sett.nodeSelector" -}}
{{ include "sett.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{- define "sett.jobSelector" -}}
{{ include "sett.releaseLabels" . }}
app.kubernetes.io/component: job
{{- end }}

{{/*
Labels: the chart's own, then those of the user, then commonLabels. The first to have a name wins, because selectors need the
chart's. The argument is (list $ own user), with own as YAML.
*/}}
{{- define "sett.labels" -}}
{{- $ := index . 0 }}
{{- merge (index . 1 | fromYaml) (index . 2 | default dict) ($.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{/* The name, the namespace and the labels of an object. The argument is (list $ suffix), and may have more labels at its end. */}}
{{- define "sett.metadata" -}}
{{- $ := index . 0 -}}
name: {{ print (include "sett.fullname" $) (index . 1) | quote }}
{{ include "sett.namespaceAndLabels" (list $ (index (append . dict) 2)) }}
{{- end }}

{{/* The argument is (list $ labels). */}}
{{- define "sett.namespaceAndLabels" -}}
{{- $ := index . 0 }}
{{- $chart := printf "%s-%s" $.Chart.Name $.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- $own := printf "%s\napp.kubernetes.io/managed-by: %s\nhelm.sh/chart: %q" (include "sett.releaseLabels" $) $.Release.Service $chart -}}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "sett.labels" (list $ $own (index . 1)) | nindent 2 }}
{{- end }}

{{- define "sett.clusterSecret" -}}
{{ .Values.clusterSecret.existingSecret | default (printf "%s-cluster" (include "sett.fullname" .)) }}
{{- end }}

{{/* The fields of a volume's source that give the cluster secret as the file "secret". */}}
{{- define "sett.clusterSecretSource" -}}
secretName: {{ include "sett.clusterSecret" . | quote }}
items: [{key: {{ include "sett.key" (list .Values.clusterSecret "cluster-secret") | quote }}, path: secret}]
{{- end }}

{{/* The Secret with an administrator's token, or nothing. With secure, the cluster secret replaces it. */}}
{{- define "sett.tokenSecret" -}}
{{ if not .Values.secure }}{{ .Values.auth.existingSecret }}{{ end }}
{{- end }}

{{/* The key in a Secret. The argument is (list values default). A generated Secret is immutable, so its key is always the default. */}}
{{- define "sett.key" -}}
{{- $values := index . 0 }}
{{- and $values.existingSecret $values.key | default (index . 1) }}
{{- end }}

{{- define "sett.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "sett.fullname" .)) }}
{{- end }}

{{/* The DNS names of the nodes' certificate, as a JSON list. */}}
{{- define "sett.tlsNames" -}}
{{- $names := list }}
{{- range list (include "sett.fullname" .) (printf "*.%s-headless" (include "sett.fullname" .)) }}
{{- $spaced := printf "%s.%s" . $.Release.Namespace }}
{{- $names = concat $names (list . $spaced (printf "%s.svc" $spaced) (printf "%s.svc.%s" $spaced $.Values.clusterDomain)) }}
{{- end }}
{{- concat $names (list "localhost") (.Values.tls.extraNames | default list) | toJson }}
{{- end }}

{{/* The parts of a pod that nodes and jobs share. */}}
{{- define "sett.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ toYaml (dict $field .) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "sett.container" -}}
{{- $image := .Values.image -}}
name: sett
image: {{ ternary (printf "%s:%s" $image.repository ($image.tag | default .Chart.AppVersion)) (printf "%s@%s" $image.repository $image.digest) (empty $image.digest) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{/* The settings that all nodes share, except those that the pod gets as variables. */}}
{{- define "sett.settings" -}}
{{- $s := .Values.settings | default dict | deepCopy }}
{{- $hosts := get $s "allowed-hosts" | default list | toStrings | join "," | trim }}
{{- if and (ne (lower $hosts) "all") (or $hosts (and .Values.insecure (not .Values.tls.enabled))) }}
{{- /* An open node serves only the names that it knows. All possible pods are listed, so that scaling restarts none. */}}
{{- $names := list $hosts }}
{{- range $name := include "sett.tlsNames" . | fromJsonArray }}
{{- $names = append $names (trimPrefix "*." $name) }}
{{- range until 9 }}
{{- $names = append $names (replace "*" (printf "%s-%d" (include "sett.fullname" $) .) $name) }}
{{- end }}
{{- end }}
{{- $_ := set $s "allowed-hosts" ($names | compact | uniq | join ",") }}
{{- end }}
{{- with .Values.backup }}
{{- if or .bucket .existingClaim }}
{{- $s = merge $s (dict "backup-interval" .interval "backup-keep" .keep "backup-keep-for" .keepFor) }}
{{- end }}
{{- end }}
{{- toYaml $s }}
{{- end }}

{{/* The arguments of the sett init that forms the cluster, as a JSON list. The argument is (list $ host). */}}
{{- define "sett.initArguments" -}}
{{- $ := index . 0 }}
{{- $args := list "init" (printf "%s://%s" (include "sett.scheme" $) (index . 1)) "--nodes" (toString $.Values.replicaCount) "--no-context" }}
{{- if $.Values.tls.clientAuth }}
{{- $args = concat $args (list "--cert" "/etc/sett/tls/tls.crt" "--key" "/etc/sett/tls/tls.key") }}
{{- end }}
{{- toJson $args }}
{{- end }}

{{/*
The pod of a job that runs one client command. The argument is (list $ arguments).

The secrets are optional, because a hook runs before the secrets of its revision exist. It uses no service account, which may
not exist yet either. With secure, the cluster secret replaces the token and the authority.
*/}}
{{- define "sett.jobTemplate" -}}
{{- $ := index . 0 }}
{{- $endpoints := list }}
{{- range until (int $.Values.replicaCount) }}
{{- $endpoints = append $endpoints (printf "%s://%s-%d.%s:8080" (include "sett.scheme" $) (include "sett.fullname" $) . (include "sett.domain" $)) }}
{{- end }}
{{- $secrets := dict }}
{{- with include "sett.tokenSecret" $ }}
{{- $_ := set $secrets "SETT_TOKEN" (list . (include "sett.key" (list $.Values.auth "token"))) }}
{{- end }}
{{- if and $.Values.tls.enabled (not $.Values.secure) }}
{{- $_ := set $secrets "SETT_CACERT" (list (include "sett.tlsSecret" $) "ca.crt") }}
{{- end }}
{{- if $.Values.tls.clientAuth }}
{{- $tls := include "sett.tlsSecret" $ }}
{{- $_ := merge $secrets (dict "SETT_CERT" (list $tls "tls.crt") "SETT_KEY" (list $tls "tls.key")) }}
{{- end -}}
metadata:
  labels:
    {{- include "sett.labels" (list $ (include "sett.jobSelector" $) $.Values.jobs.podLabels) | nindent 4 }}
  {{- with $.Values.jobs.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  {{- include "sett.pod" $ | nindent 2 }}
  containers:
    - {{ include "sett.container" $ | indent 6 | trim }}
      args: {{ toJson (index . 1) }}
      env:
        - name: SETT_ENDPOINTS
          value: {{ join "," $endpoints | quote }}
        {{- if $.Values.secure }}
        - {name: SETT_ADMIN_SECRET_FILE, value: /etc/sett/cluster/secret}
        {{- end }}
        {{- range $name, $from := $secrets }}
        - name: {{ $name }}
          valueFrom:
            secretKeyRef: {name: {{ index $from 0 | quote }}, key: {{ index $from 1 | quote }}, optional: true}
        {{- end }}
      resources:
        {{- toYaml $.Values.jobs.resources | nindent 8 }}
  {{- $forms := eq (first (index . 1)) "init" }}
  {{- if or $.Values.secure $forms }}
      volumeMounts:
        - {name: cluster, mountPath: /etc/sett/cluster, readOnly: true}
        {{- if and $forms $.Values.tls.clientAuth }}
        - {name: tls, mountPath: /etc/sett/tls, readOnly: true}
        {{- end }}
  volumes:
    - name: cluster
      secret:
        {{- include "sett.clusterSecretSource" $ | nindent 8 }}
        optional: {{ not $forms }}
    {{- if and $forms $.Values.tls.clientAuth }}
    - {name: tls, secret: {secretName: {{ include "sett.tlsSecret" $ | quote }}}}
    {{- end }}
  {{- end }}
{{- end }}
