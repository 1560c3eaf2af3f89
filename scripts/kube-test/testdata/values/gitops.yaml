secure: false
clusterSecret: {existingSecret: secrets}
auth: {existingSecret: secrets}
tls: {enabled: true, existingSecret: certificate}
backup: {existingClaim: backups}
networkPolicy: {enabled: true}
affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: Exists}]}]}}}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
