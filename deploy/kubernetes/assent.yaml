# Three nodes of assent.  docs/operate/kubernetes.md says how to use this file.
# It is what the chart makes by default: change deploy/helm/, then run tests/deploy/chart.sh . write
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: assent
  labels:
    app.kubernetes.io/name: assent
    app.kubernetes.io/instance: assent
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: assent
      app.kubernetes.io/instance: assent
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: assent
  labels:
    app.kubernetes.io/name: assent
    app.kubernetes.io/instance: assent
data:
  assent.yaml: |
    admin-token-file: /etc/assent/admin-token
    data: /var/lib/assent
    http:
    - 0.0.0.0:8080
    peer-ca-file: /etc/assent/ca.pem
    raft-listen: 0.0.0.0:9081
    rpc:
    - 0.0.0.0:7080
    stop-delay-ms: 5000
    tls-cert-file: /etc/assent/node.pem
    tls-key-file: /etc/assent/node-key.pem
---
# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: assent
  labels:
    app.kubernetes.io/name: assent
    app.kubernetes.io/instance: assent
spec:
  selector:
    app.kubernetes.io/name: assent
    app.kubernetes.io/instance: assent
  ports:
    - {name: http, port: 8080, targetPort: http}
    - {name: rpc, port: 7080, targetPort: rpc}
---
# For the nodes: a name for each, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: assent-nodes
  labels:
    app.kubernetes.io/name: assent
    app.kubernetes.io/instance: assent
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: assent
    app.kubernetes.io/instance: assent
  ports:
    - {name: raft, port: 9081, targetPort: raft}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: assent
  labels:
    app.kubernetes.io/name: assent
    app.kubernetes.io/instance: assent
spec:
  replicas: 3
  serviceName: assent-nodes
  # The pod assent-2 is node 2.
  ordinals: {start: 1}
  # No node is ready before a majority runs, so OrderedReady would never start the second pod.  Updates go one
  # pod at a time but may pass over an unready one; the preStop hook then keeps the majority.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: assent
      app.kubernetes.io/instance: assent
  template:
    metadata:
      labels:
        app.kubernetes.io/name: assent
        app.kubernetes.io/instance: assent
      annotations:
        # Other options restart the nodes, one after the other.
        checksum/config: 51d19f248d8908a7efe23e304d4fd3553e9c18e6f42154da3a10803b310e9026
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 780
      securityContext:
        runAsNonRoot: true
        runAsUser: 900
        runAsGroup: 900
        fsGroup: 900
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: assent
                  app.kubernetes.io/instance: assent
      containers:
        - name: assentd
          image: assent:0.8.0
          imagePullPolicy: IfNotPresent
          # A ConfigMap may add options for one pod, such as --join: docs/operate/kubernetes.md.
          command:
            - sh
            - -c
            - |
              trap exit TERM
              while [ -e /etc/assent-replaced/hold ]; do sleep 1; done # docs/operate/kubernetes.md#back-up-and-restore
              flags=$(cat "/etc/assent-replaced/$POD_NAME" 2>/dev/null)
              case ",$ASSENT_CLUSTER" in
              *",$ASSENT_ID="*) ;;
              *) flags=${flags:-"--join --raft-advertise $ASSENT_HOST:9081"} ;; # not a founding member
              esac
              # All pods have one certificate, so that of every member holds this pod's host too.
              case "$flags" in *--join*) flags="$flags --peer-name $ASSENT_HOST" ;; esac
              exec assentd --config /etc/assent/assent.yaml $flags
          env:
            - name: ASSENT_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: ASSENT_HOST
              value: $(POD_NAME).assent-nodes.$(POD_NAMESPACE).svc
            - name: ASSENT_CLUSTER
              value: 1=assent-1.assent-nodes.$(POD_NAMESPACE).svc:9081,2=assent-2.assent-nodes.$(POD_NAMESPACE).svc:9081,3=assent-3.assent-nodes.$(POD_NAMESPACE).svc:9081
            # For assentctl in this pod.  The certificate need not name localhost.
            - {name: ASSENT_ENDPOINTS, value: "$(ASSENT_HOST):8080"}
            - {name: ASSENT_CA_FILE, value: /etc/assent/ca.pem}
          ports:
            - {name: http, containerPort: 8080}
            - {name: rpc, containerPort: 7080}
            - {name: raft, containerPort: 9081}
          # After a crash a node first checks its whole state: about a second per GB.
          startupProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /livez, port: http, scheme: HTTPS}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [assentctl, --token-file, /etc/assent/admin-token, member, step-down,
                          --wait-for-majority, "600"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - {name: data, mountPath: /var/lib/assent}
            - {name: config, mountPath: /etc/assent, readOnly: true}
            - {name: replaced, mountPath: /etc/assent-replaced, readOnly: true}
      volumes:
        - name: replaced
          configMap: {name: assent-replaced, optional: true}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: assent}
              - secret:
                  name: assent-tls
                  items:
                    - {key: tls.crt, path: node.pem}
                    - {key: tls.key, path: node-key.pem}
                    - {key: ca.crt, path: ca.pem}
              - secret:
                  name: assent-token
                  items: [{key: admin-token, path: admin-token}]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
