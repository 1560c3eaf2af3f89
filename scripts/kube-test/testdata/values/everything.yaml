replicaCount: 5
image: {digest: "sha256:0000000000000000000000000000000000000000000000000000000000000000"}
imagePullSecrets: [{name: registry}]
clusterDomain: k8s.example
commonLabels: {team: "1"}
settings: {allowed-hosts: [sett.example], max-value-bytes: 16777216, badger: {compression: zstd}}
tls: {enabled: true, clientAuth: true, extraNames: [sett.example], certManager: {issuerRef: {name: ca, kind: ClusterIssuer}}}
service: {type: LoadBalancer, ports: {http: 443}, loadBalancerSourceRanges: [192.0.2.0/24], annotations: {a: "b: c"}}
persistence: {size: 1Ti, storageClass: fast, annotations: {a: b}}
backup: {bucket: "s3://backups/a b", existingSecret: s3, interval: 6h, keep: 28}
metrics:
  serviceMonitor: {enabled: true, labels: {release: prometheus}}
  prometheusRule: {enabled: true, labels: {release: prometheus}}
networkPolicy:
  enabled: true
  clients: [{podSelector: {matchLabels: {app: shop}}}]
  monitoring: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
podAntiAffinity: hard
topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule}]
nodeSelector: {disk: ssd}
tolerations: [{key: storage, operator: Exists}]
priorityClassName: high
podLabels: {team: "2", app.kubernetes.io/component: other}
podAnnotations: {a: "true"}
serviceAccount: {name: backups, annotations: {a: b}}
extraEnv: [{name: AWS_REGION, value: somewhere}]
extraVolumes: [{name: key, secret: {secretName: key}}]
extraVolumeMounts: [{name: key, mountPath: /key}]
jobs: {podLabels: {a: b}, podAnnotations: {a: b}}
