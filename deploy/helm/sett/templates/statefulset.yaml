{{- $name := include "sett.fullname" . }}
{{- $domain := include "sett.domain" . }}
{{- $token := include "sett.tokenSecret" . }}
{{- $backup := .Values.backup -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "sett.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-headless
  # A node is ready only with a quorum, so no pod may wait for another to be ready.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "sett.nodeSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "sett.labels" (list . (include "sett.nodeSelector" .) .Values.podLabels) | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/settings" (include "sett.settings" . | sha256sum)) (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      {{- include "sett.pod" . | nindent 6 }}
      serviceAccountName: {{ .Values.serviceAccount.name | default (ternary $name "default" .Values.serviceAccount.create) | quote }}
      terminationGracePeriodSeconds: {{ add .Values.drainSeconds 30 }}
      {{- if .Values.affinity }}
      affinity:
        {{- toYaml .Values.affinity | nindent 8 }}
      {{- else if ne .Values.podAntiAffinity "none" }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "sett.nodeSelector" . | fromYaml)) }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinity "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 12 }}
          {{- end }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        {{- $selector := .labelSelector | default (dict "matchLabels" (include "sett.nodeSelector" $ | fromYaml)) }}
        {{- list (set (deepCopy .) "labelSelector" $selector) | toYaml | nindent 8 }}
        {{- end }}
      {{- end }}
      containers:
        - {{ include "sett.container" . | indent 10 | trim }}
          args: [serve]
          # Raft and gossip advertise the pod's IP address, so that a new pod does not wait for DNS caches.
          env:
            - name: SETT_ID
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: SETT_CONFIG, value: "/etc/sett/config/$(SETT_ID).yaml"}
            - {name: SETT_CLUSTER_SECRET_FILE, value: /etc/sett/cluster/secret}
            - {name: SETT_JOIN, value: "{{ $domain }}:7946"}
            - {name: SETT_HOME, value: "$(SETT_ID).{{ $domain }}"}
            - {name: SETT_PROBE_ADDR, value: "0.0.0.0:8090"}
            - {name: SETT_HTTP_ADVERTISE, value: "$(SETT_ID).{{ $domain }}:8080"}
            {{- if .Values.etcd.enabled }}
            - {name: SETT_ETCD_ADDR, value: "0.0.0.0:2379"}
            - {name: SETT_ETCD_ADVERTISE, value: "$(SETT_ID).{{ $domain }}:2379"}
            {{- end }}
            {{- with $backup.bucket | default (and $backup.existingClaim "/backups") }}
            - {name: SETT_BACKUP_TARGET, value: {{ quote . }}}
            {{- end }}
            {{- /* These are not in the ConfigMap, because pods of an older version read that too, and would reject them. */}}
            {{- with .Values.holdFeatureLevel }}
            - {name: SETT_HOLD_FEATURE_LEVEL, value: {{ quote . }}}
            {{- end }}
            {{- if .Values.insecure }}
            - {name: SETT_INSECURE, value: "true"}
            {{- else if .Values.secure }}
            - {name: SETT_SECURE, value: "true"}
            {{- if not .Values.tls.enabled }}
            {{- /* curl and OpenSSL ignore a wildcard before a single label, so the pod's short name is listed too. */}}
            - {name: SETT_TLS_NAMES, value: "$(SETT_ID).{{ $name }}-headless,{{ include "sett.tlsNames" . | fromJsonArray | join "," }}"}
            {{- end }}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: SETT_TLS_CERT, value: /etc/sett/tls/tls.crt}
            - {name: SETT_TLS_KEY, value: /etc/sett/tls/tls.key}
            {{- if .Values.tls.clientAuth }}
            - {name: SETT_TLS_CLIENT_CA, value: /etc/sett/tls/ca.crt}
            {{- end }}
            {{- end }}
            # For client commands in kubectl exec.
            - {name: SETT_ENDPOINTS, value: "{{ include "sett.scheme" . }}://{{ ternary (printf "$(SETT_ID).%s" $domain) "127.0.0.1" .Values.tls.enabled }}:8080"}
            {{- if .Values.secure }}
            - {name: SETT_ADMIN_SECRET_FILE, value: /etc/sett/cluster/secret}
            {{- else if .Values.tls.enabled }}
            - {name: SETT_CACERT, value: /etc/sett/tls/ca.crt}
            {{- end }}
            {{- if .Values.tls.clientAuth }}
            - {name: SETT_CERT, value: /etc/sett/tls/tls.crt}
            - {name: SETT_KEY, value: /etc/sett/tls/tls.key}
            {{- end }}
            {{- if $token }}
            - {name: SETT_TOKEN_FILE, value: /etc/sett/admin/token}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $backup.existingSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            {{- if .Values.etcd.enabled }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
            - {name: probes, containerPort: 8090}
            - {name: raft, containerPort: 7000}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          livenessProbe:
            httpGet: {path: /livez, port: probes}
            {{- toYaml .Values.livenessProbe | nindent 12 }}
          readinessProbe:
            httpGet: {path: /readyz, port: probes}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          {{- with .Values.drainSeconds }}
          lifecycle:
            preStop:
              sleep: {seconds: {{ . }}}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/sett/config, readOnly: true}
            - {name: cluster, mountPath: /etc/sett/cluster, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/sett/tls, readOnly: true}
            {{- end }}
            {{- if $token }}
            - {name: admin, mountPath: /etc/sett/admin, readOnly: true}
            {{- end }}
            {{- if $backup.existingClaim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        - {name: tmp, emptyDir: {}}
        - name: config
          configMap: {name: {{ quote $name }}}
        - name: cluster
          secret:
            {{- include "sett.clusterSecretSource" . | nindent 12 }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ include "sett.tlsSecret" . | quote }}
        {{- end }}
        {{- if $token }}
        - name: admin
          secret:
            secretName: {{ quote $token }}
            items: [{key: {{ include "sett.key" (list .Values.auth "token") | quote }}, path: token}]
        {{- end }}
        {{- with $backup.existingClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- with .Values.persistence }}
  {{- if .enabled }}
  # The claims outlive their pods, also after scaling down and uninstalling, so that a mistake deletes no data.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with .annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: {{ toJson .accessModes }}
        {{- with .storageClass }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .size | quote }}
  {{- end }}
  {{- end }}
