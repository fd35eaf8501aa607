apiVersion: v2
name: assent
description: A transaction coordinator that makes a change in several services happen everywhere or nowhere
type: application
version: 0.2.0
appVersion: 0.2.0
# ordinals.start, and the label with the number of a pod
kubeVersion: ">=1.28.0-0"
