# docs/run/kubernetes.md in Sett's repository is the manual of this chart.
# `helm get notes RELEASE` prints the commands for your values, such as the one that forms a new cluster.

# 1, 3, 5, 7 or 9. Change it here and not with kubectl scale, which would not remove members.
# Until the Service has dropped a removed pod, that pod applies nothing, and responds with 503. On etcd's API it
# responds with Unavailable, and closes its gRPC connections within about two seconds.
replicaCount: 3

# TLS and tokens from the first request, both from the cluster secret. false needs insecure or auth.existingSecret.
# Each pod makes its own certificate, for the names of both Services and for tls.extraNames.
secure: true

# With secure: false, serve everybody who reaches the pods, without a token.
insecure: false

# For the trial of an upgrade: with 5, helm rollback can return to 0.3.0. 0 is off.
holdFeatureLevel: 0

image:
  repository: sett # with the registry, without the tag
  tag: "" # default: the chart's appVersion
  digest: "" # sha256:…, in place of the tag
  pullPolicy: IfNotPresent
imagePullSecrets: [] # as in a pod: [{name: registry}]

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local
commonLabels: {}

# Settings of `sett serve`, such as {history-retention: 24h, badger: {compression: zstd}}. A change restarts the pods in turn.
# The schema rejects unknown names, and those that the chart sets itself: addresses, formation, secrets, certificates and backups.
# The chart adds the names of its Services to allowed-hosts.
settings: {}

clusterSecret:
  # A Secret with the output of `sett secret new`. Without it the chart generates one.
  # Required with `helm template` and Argo CD, which can't read the generated one back.
  #   kubectl create secret generic sett --from-literal=cluster-secret="$(sett secret new)"
  existingSecret: ""
  key: cluster-secret # in existingSecret

auth:
  # With secure: false, for a cluster that requires tokens: a Secret with an administrator's token, for the jobs.
  existingSecret: ""
  key: token # in existingSecret

tls:
  # TLS for clients from a Secret, in place of the certificate of secure. Traffic between the nodes is always encrypted.
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt. Without it and without issuerRef, the chart generates one for ten years.
  existingSecret: ""
  certManager:
    issuerRef: {} # {name: my-ca, kind: ClusterIssuer}; the issuer must fill in ca.crt
  # More DNS names for a certificate of the chart, of cert-manager, or of secure.
  extraNames: []
  # Clients need a certificate that ca.crt has signed.
  clientAuth: false

etcd:
  # Serve etcd's API too.
  enabled: true

service:
  type: ClusterIP
  ports: {http: 8080, etcd: 2379}
  nodePorts: {} # {http: 30080, etcd: 32379}
  loadBalancerSourceRanges: []
  annotations: {}

persistence:
  # With false, a pod loses its data when it is deleted, and gets it from the others again.
  enabled: true
  size: 8Gi
  storageClass: "" # default: that of the Kubernetes cluster; "-" is none
  accessModes: [ReadWriteOnce]
  annotations: {}

backup:
  # Scheduled backups go to a bucket, s3://BUCKET/PREFIX, or to a claim that all pods can mount (ReadWriteMany).
  bucket: ""
  existingClaim: ""
  # A Secret whose keys become variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_ENDPOINT_URL_S3 and so on.
  existingSecret: ""
  interval: 24h # 1m or more
  keep: 7
  keepFor: 0s

# Both need the Prometheus Operator.
metrics:
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}
  prometheusRule:
    enabled: false
    labels: {}

networkPolicy:
  # Only the nodes may reach the ports between nodes.
  enabled: false
  # Who may reach the APIs, and the metrics: lists like `from` of an ingress rule. An empty list allows everybody.
  clients: []
  monitoring: []

podDisruptionBudget:
  enabled: true

resources:
  requests: {cpu: 100m, memory: 512Mi}
  limits: {memory: 512Mi}

# soft prefers a machine for each pod, hard requires it. affinity replaces it.
podAntiAffinity: soft
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

serviceAccount:
  create: true
  name: ""
  annotations: {}

# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
# It takes longer to fail than an election lasts.
readinessProbe: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 3}
# The pause after a pod is ready, before the next one is updated. A pod that has lost its data gets its vote back in it.
# Older versions of Kubernetes skip it for parallel pods.
minReadySeconds: 5
# How long a pod goes on serving while the Services drop it.
drainSeconds: 5

extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The jobs that form the cluster, remove members and add members.
jobs:
  podLabels: {}
  podAnnotations: {}
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}
