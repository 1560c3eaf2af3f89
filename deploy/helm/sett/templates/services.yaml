{{- $apis := ternary (list "http" "etcd") (list "http") .Values.etcd.enabled -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "sett.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "sett.nodeSelector" . | nindent 4 }}
  ports:
    {{- range $apis }}
    - name: {{ . }}
      port: {{ get $.Values.service.ports . }}
      targetPort: {{ . }}
      {{- /* A service mesh would take a port named http for plain HTTP. */}}
      appProtocol: {{ ternary "http" "tcp" (and (eq . "http") (eq (include "sett.scheme" $) "http")) }}
      {{- with get ($.Values.service.nodePorts | default dict) . }}
      nodePort: {{ . }}
      {{- end }}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "sett.metadata" (list . "-headless" (dict "app.kubernetes.io/component" "node")) | nindent 2 }}
spec:
  clusterIP: None
  # Nodes must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "sett.nodeSelector" . | nindent 4 }}
  ports:
    - {name: http, port: 8080, appProtocol: tcp}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379}
    {{- end }}
    - {name: probes, port: 8090}
    - {name: raft, port: 7000}
    - {name: gossip, port: 7946}
    - {name: gossip-udp, port: 7946, protocol: UDP}
