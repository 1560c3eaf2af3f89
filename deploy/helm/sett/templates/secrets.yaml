{{- /*
A generated Secret. The argument is (list $ suffix type data), and data counts only if the Secret does not exist yet.

It is immutable, because `helm template` can't look it up and generates another. Kubernetes then rejects the change, which would
split the cluster at the next restart. It outlives the release, as the volumes do.
*/ -}}
{{- define "sett.secret" }}
{{- $ := index . 0 }}
{{- $old := lookup "v1" "Secret" $.Release.Namespace (print (include "sett.fullname" $) (index . 1)) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "sett.metadata" (list $ (index . 1)) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
type: {{ index . 2 }}
immutable: true
data:
  {{- $old.data | default (index . 3) | toYaml | nindent 2 }}
{{- end }}

{{- with .Values.clusterSecret }}
{{- if not .existingSecret }}
{{- include "sett.secret" (list $ "-cluster" "Opaque" (dict "cluster-secret" (randBytes 32 | b64enc))) }}
{{- end }}
{{- end }}

{{- with .Values.tls }}
{{- if and .enabled (not .existingSecret) (not .certManager.issuerRef) }}
{{- $name := include "sett.fullname" $ }}
{{- $ca := genCAWithKey (print $name "-ca") 3650 (genPrivateKey "ecdsa") }}
{{- $cert := genSignedCertWithKey $name (list "127.0.0.1") (include "sett.tlsNames" $ | fromJsonArray) 3650 $ca (genPrivateKey "ecdsa") }}
{{- include "sett.secret" (list $ "-tls" "kubernetes.io/tls" (dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key))) }}
{{- end }}
{{- end }}
