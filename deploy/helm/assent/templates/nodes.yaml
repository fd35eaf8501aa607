{{- $insecure := .Values.insecure }}
{{- $mutual := include "assent.mutual" . }}
{{- $installed := include "assent.installed" . | fromJson }}
{{- $before := int (dig "spec" "replicas" 0 $installed) }}
{{- if and (ne (mod .Values.replicas 2) 1) (ne (int .Values.replicas) $before) }}
{{- fail "replicas must be odd: an even number of nodes tolerates no more failures than one node fewer" }}
{{- end }}
{{- if lt (int .Values.replicas) $before }}
{{- fail "replicas cannot shrink: the pods would stop while they are still voters" }}
{{- end }}
{{- /* With the policy Parallel, Kubernetes begins a rolling update even if a pod with a lower ordinal is unready. */}}
{{- if and (lt (int (dig "status" "readyReplicas" 0 $installed)) $before) (not .Values.upgradeWhileUnready) }}
{{- fail "a pod is not ready, and an update would stop a second one: repair it first, or set upgradeWhileUnready" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "assent.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-nodes
  # The pod {{ .Release.Name }}-2 is node 2.
  ordinals: {start: 1}
  # No node is ready before a majority runs, so OrderedReady would never start the second pod.  Updates go one
  # pod at a time but may pass over an unready one; the preStop hook then keeps the majority.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "assent.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "assent.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        # Other options restart the nodes, one after the other.
        checksum/config: {{ include (print .Template.BasePath "/config.yaml") . | sha256sum }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.majorityWaitSeconds 180 }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 900
        runAsGroup: 900
        fsGroup: 900
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      {{- range $key := list "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- with index $.Values $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "assent.labels" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "assent.labels" . | nindent 20 }}
          {{- end }}
      containers:
        - name: assentd
          image: {{ include "assent.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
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
              value: $(POD_NAME).{{ .Release.Name }}-nodes.$(POD_NAMESPACE).svc
            - name: ASSENT_CLUSTER
              value: {{ include "assent.cluster" . }}
            # For assentctl in this pod.  The certificate need not name localhost.
            - {name: ASSENT_ENDPOINTS, value: "$(ASSENT_HOST):8080"}
            {{- if not $insecure }}
            - {name: ASSENT_CA_FILE, value: /etc/assent/ca.pem}
            {{- end }}
            {{- if $mutual }}
            - {name: ASSENT_CERT_FILE, value: /etc/assent/client.pem}
            - {name: ASSENT_KEY_FILE, value: /etc/assent/client-key.pem}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
            - {name: rpc, containerPort: 7080}
            {{- range $door, $port := .Values.doors }}
            - {name: {{ $door }}, containerPort: {{ $port }}}
            {{- end }}
            - {name: raft, containerPort: 9081}
          # After a crash a node first checks its whole state: about a second per GB.
          startupProbe:
            {{- include "assent.probe" (dict "path" "/livez" "insecure" $insecure "mutual" $mutual) | nindent 12 }}
            periodSeconds: 2
            failureThreshold: 1800
            {{- if $mutual }}
            timeoutSeconds: 5
            {{- end }}
          livenessProbe:
            {{- include "assent.probe" (dict "path" "/livez" "insecure" $insecure "mutual" $mutual) | nindent 12 }}
            timeoutSeconds: 5
          readinessProbe:
            {{- include "assent.probe" (dict "path" "/readyz" "insecure" $insecure "mutual" $mutual) | nindent 12 }}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [assentctl, {{ if not $insecure }}--token-file, /etc/assent/admin-token, {{ end }}member, step-down,
                          --wait-for-majority, "{{ int .Values.majorityWaitSeconds }}"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/assent}
            - {name: config, mountPath: /etc/assent, readOnly: true}
            - {name: replaced, mountPath: /etc/assent-replaced, readOnly: true}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: replaced
          configMap: {name: {{ .Release.Name }}-replaced, optional: true}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: {{ .Release.Name }}}
              {{- if not $insecure }}
              - secret:
                  name: {{ .Values.tls.secret }}
                  items:
                    - {key: tls.crt, path: node.pem}
                    - {key: tls.key, path: node-key.pem}
                    - {key: ca.crt, path: ca.pem}
              - secret:
                  name: {{ .Values.token.secret }}
                  items: [{key: admin-token, path: admin-token}]
              {{- end }}
              {{- if $mutual }}
              - secret:
                  name: {{ .Values.tls.clientSecret | default .Values.tls.secret }}
                  items: [{key: tls.crt, path: client.pem}, {key: tls.key, path: client-key.pem}]
              {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ include "assent.text" .Values.storage.size }}}
