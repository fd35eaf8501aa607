# 3 survive the loss of one node, 5 the loss of two.  It can grow: docs/operate/kubernetes.md.
replicas: 3
# The replicas at the installation.  Default: read from the installed release.  Set it before growing if you use
# `helm template` or a tool built on it.
initialReplicas: null

# How long a stopping pod keeps running while the others have no majority without it.
majorityWaitSeconds: 600
# Lets `helm upgrade` proceed while a pod is not ready.
upgradeWhileUnready: false

image:
  repository: assent
  tag: ""  # default: the version of the application.  Quote a tag such as 1.10 or 007, whose zeros YAML drops.
  pullPolicy: IfNotPresent
imagePullSecrets: []
#  - name: registry

# Secrets in the namespace of the release.  docs/operate/kubernetes.md makes them.
tls:
  secret: assent-tls  # tls.crt, tls.key, ca.crt
  # With options.tls-client-ca-file: tls.crt and tls.key for probes, hooks and Prometheus.  Default: the node's.
  clientSecret: ""
token:
  secret: assent-token  # admin-token
  # The secret with the key `token` that Prometheus uses, with the role viewer.  Default: RELEASE-monitoring.
  monitoringSecret: ""
# No TLS, no authentication and no secrets: for development.
insecure: false

# Further options of assentd: docs/operate/nodes.md#configuration.
options: {}
#  alert-url: https://hooks.example/assent

# Added to each pod as written, for encryption keys, database passwords and JWT keys.
extraEnv: []
extraVolumes: []
#  - {name: keys, secret: {secretName: assent-keys, defaultMode: 0440}}
extraVolumeMounts: []
#  - {name: keys, mountPath: /etc/assent-keys, readOnly: true}

# Ports for clients of other coordinators.  Seata's clients and DTM's Go client do not support TLS.
doors: {}
#  seata: 8091
#  dtm-http: 36789
#  dtm-grpc: 36790

storage:
  size: 20Gi
  class: ""  # default: that of the cluster

resources:
  requests: {cpu: 500m, memory: 512Mi}
  limits: {memory: 4Gi}

# required: one node per machine, so that one failure cannot cost the majority.  preferred: best effort.
antiAffinity: required
# Added to each pod as written.
nodeSelector: {}
tolerations: []
nodeAffinity: {}
topologySpreadConstraints: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# Creates a ServiceMonitor and alert rules for the Prometheus operator.
monitoring: false
