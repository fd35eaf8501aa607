apiVersion: v2
name: assent
description: A distributed transaction coordinator (XA, TCC, saga, AT), replicated with Raft
type: application
version: 0.8.0
appVersion: 0.8.0
# ordinals.start, and the label with the number of a pod
kubeVersion: ">=1.28.0-0"
