replicaCount: 1
secure: false
insecure: true
etcd: {enabled: false}
service: {type: NodePort}
persistence: {enabled: false}
podAntiAffinity: none
serviceAccount: {create: false}
drainSeconds: 0
resources: null
