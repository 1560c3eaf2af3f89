{{- $service := printf "%s-headless" (include "sett.fullname" .) }}
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "sett.metadata" (list $ "" .labels) | nindent 2 }}
spec:
  # The headless Service, which also has the pods that are not ready.
  selector:
    matchLabels:
      {{- include "sett.nodeSelector" $ | nindent 6 }}
  endpoints:
    - port: probes
      interval: {{ .interval | quote }}
      relabelings:
        # The dashboard expects this job name. A pod keeps its name, but not its address.
        - {action: replace, targetLabel: job, replacement: sett}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
{{- /* files/alerts.yml expects one cluster in a Prometheus, so each metric in it is narrowed to this release. */}}
{{- $alerts := $.Files.Get "files/alerts.yml" | fromYaml }}
{{- $ours := printf "{namespace=%q,service=%q}" $.Release.Namespace $service }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $_ := set . "expr" (regexReplaceAll "\\b(sett_\\w+|up)\\b(\\{job=\"sett\"\\})?" .expr (print "${1}" $ours) | replace "}{" ",") }}
{{- $_ := set . "labels" (merge (dict "namespace" $.Release.Namespace "service" $service) (.labels | default dict)) }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "sett.metadata" (list $ "" .labels) | nindent 2 }}
spec:
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
{{- end }}
