{{- /*
Fails if a Secret of the user lacks a key, or its value is too short. The argument is (list $ secret key length).
A Secret that does not exist yet passes.
*/ -}}
{{- define "sett.checkSecret" }}
{{- $secret := index . 1 }}
{{- $key := index . 2 }}
{{- with and $secret (lookup "v1" "Secret" (index . 0).Release.Namespace $secret) }}
{{- $data := .data | default dict }}
{{- $length := get $data $key | b64dec | trim | len }}
{{- if not (hasKey $data $key) }}
{{- fail (printf "the Secret %s has no key %s; its keys are %v" $secret $key (keys $data | sortAlpha)) }}
{{- else if lt $length (index $ 3) }}
{{- fail (printf "%s in the Secret %s has %d characters, and needs at least %d" $key $secret $length (index $ 3)) }}
{{- end }}
{{- end }}
{{- end }}

{{- $name := include "sett.fullname" . }}
{{- $open := "set secure=false,insecure=true to serve everybody without a token (list names other than the Services' in settings.allowed-hosts)" }}
{{- $tokens := printf "if the cluster requires tokens already, set secure=false,auth.existingSecret=%s to keep its clients as they are" (.Values.auth.existingSecret | default (print $name "-admin")) }}
{{- if .Values.auth.enabled }}
{{- fail (printf "secure has replaced auth.enabled: set auth.enabled=false, and secure=true; tokens stay valid, and clients need TLS. Or, %s" $tokens) }}
{{- else if and .Values.secure .Values.insecure }}
{{- fail "insecure needs secure=false" }}
{{- else if not (or .Values.secure .Values.insecure .Values.auth.existingSecret) }}
{{- fail (printf "secure is false, so the nodes would serve no client without a token: set secure=true for TLS and tokens; or %s; or, %s" $open $tokens) }}
{{- end }}

{{- /* Up to chart 0.3, secure was off by default. Values that leave it out must not lock out the clients of such a release. */}}
{{- with and .Values.secure (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- $env := (first .spec.template.spec.containers).env | toJson }}
{{- $same := or (contains "SETT_SECURE" $env) (and $.Values.tls.enabled (contains "SETT_TLS_CERT" $env) (contains "SETT_TOKEN_FILE" $env)) }}
{{- if and (not $same) (regexMatch "-0\\.[0-3]\\.\\d" (dig "metadata" "labels" "helm.sh/chart" "" .)) }}
{{- fail (printf "secure is on by default, and would lock out the clients of this release, which lack TLS or a token: %s; or, %s. A later upgrade can turn secure on" $open $tokens) }}
{{- end }}
{{- end }}

{{- with .Values.clusterSecret }}
{{- include "sett.checkSecret" (list $ .existingSecret (include "sett.key" (list . "cluster-secret")) 16) }}
{{- end }}
{{- if not .Values.secure }}
{{- include "sett.checkSecret" (list . .Values.auth.existingSecret (include "sett.key" (list .Values.auth "token")) 24) }}
{{- end }}
{{- if .Values.tls.enabled }}
{{- range list "tls.crt" "tls.key" "ca.crt" }}
{{- include "sett.checkSecret" (list $ $.Values.tls.existingSecret . 1) }}
{{- end }}
{{- end }}
