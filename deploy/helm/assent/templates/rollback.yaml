{{- if include "assent.connected" . }}
{{- $mutual := include "assent.mutual" . }}
# A rollback renders no template, so the guard of nodes.yaml cannot refuse it.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-rollback
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
      {{- with index $.Values $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      securityContext: {runAsNonRoot: true, runAsUser: 900, fsGroup: 900, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: check
          image: {{ include "assent.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {cpu: 500m, memory: 128Mi}}
          env: [{name: REPLICAS, value: "{{ int .Values.replicas }}"}]
          command:
            - sh
            - -c
            - {{ .Files.Get "files/check-rollback.sh" | quote }}
            - sh
            - --endpoints
            - {{ range $i := until (int .Values.replicas) }}{{ if $i }},{{ end }}{{ $.Release.Name }}-{{ add $i 1 }}.{{ $.Release.Name }}-nodes.{{ $.Release.Namespace }}.svc:8080{{ end }}
            {{- if not .Values.insecure }}
            - --ca-file
            - /etc/assent/ca.pem
            - --token-file
            - /etc/assent/admin-token
            {{- if $mutual }}
            - --cert-file
            - /etc/assent/client.pem
            - --key-file
            - /etc/assent/client-key.pem
            {{- end }}
          volumeMounts: [{name: config, mountPath: /etc/assent, readOnly: true}]
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ .Values.tls.secret }}, items: [{key: ca.crt, path: ca.pem}]}
              - secret: {name: {{ .Values.token.secret }}, items: [{key: admin-token, path: admin-token}]}
              {{- if $mutual }}
              - secret:
                  name: {{ .Values.tls.clientSecret | default .Values.tls.secret }}
                  items: [{key: tls.crt, path: client.pem}, {key: tls.key, path: client-key.pem}]
              {{- end }}
            {{- end }}
{{- end }}
