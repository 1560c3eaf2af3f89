# A name that YAML takes for a bool, labels that the chart has too, and keys whose content was commented out.
fullnameOverride: "no"
commonLabels: {app.kubernetes.io/component: db, app.kubernetes.io/name: other, team: a}
metrics: {serviceMonitor: {enabled: true, labels: {team: b}}, prometheusRule: {enabled: true, labels: null}}
settings:
podLabels:
podAnnotations:
tls: {enabled: true, extraNames: null}
service: {nodePorts: null}
jobs: {podLabels: null}
