{{- /*
Fails if a Secret of the user lacks a key, or its value is too short. The argument is (list $ secret key length).

A job would find that out only when the nodes run, and they would then serve without tokens. A Secret that does not exist yet passes.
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

{{- if and .Values.secure .Values.auth.enabled }}
{{- fail "secure requires tokens by itself: set auth.enabled to false; existing tokens stay valid" }}
{{- end }}
{{- with .Values.clusterSecret }}
{{- include "sett.checkSecret" (list $ .existingSecret (include "sett.key" (list . "cluster-secret")) 16) }}
{{- end }}
{{- if .Values.auth.enabled }}
{{- include "sett.checkSecret" (list . .Values.auth.existingSecret (include "sett.key" (list .Values.auth "token")) 24) }}
{{- end }}
{{- if .Values.tls.enabled }}
{{- range list "tls.crt" "tls.key" "ca.crt" }}
{{- include "sett.checkSecret" (list $ $.Values.tls.existingSecret . 1) }}
{{- end }}
{{- end }}
