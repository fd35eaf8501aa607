#!/bin/sh
# The chart has no fault that helm sees, and deploy/kubernetes/ is what it makes by default.
# usage: chart.sh SOURCES [write]       write: make deploy/kubernetes/ anew; exit status 77: helm is not installed
set -eu
cd "$1"
command -v helm >/dev/null || { echo 'SKIPPED: helm is not installed (conda-forge: kubernetes-helm)'; exit 77; }
work=$(mktemp -d)
out=$work/out
trap 'rm -r "$work"' EXIT
cat >"$out" <<'EOF'
# Three nodes of assent.  docs/operate/kubernetes.md says how to use this file.
# It is what the chart makes by default: change deploy/helm/, then run tests/deploy/chart.sh . write
EOF
helm template assent deploy/helm/assent 2>/dev/null | sed '/^# Source: /d' >>"$out"
if [ "${2:-}" = write ]; then
    cat "$out" >deploy/kubernetes/assent.yaml
fi
diff -u -B deploy/kubernetes/assent.yaml "$out" # versions of helm differ in empty lines
for values in insecure=true monitoring=true doors.seata=8091,doors.dtm-grpc=36790 \
    replicas=5,antiAffinity=preferred,storage.class=fast,options.alert-url=http://a; do
    helm lint --strict --quiet --set "$values" deploy/helm/assent
    helm template assent deploy/helm/assent --set "$values" >/dev/null 2>&1
done

# expect VALUES COUNT PATTERN: so many lines of the rendered chart match.
expect() {
    helm template assent deploy/helm/assent --set "$1" >"$out"
    [ "$(grep -c -- "$3" "$out")" = "$2" ] || { echo "with $1, expected $2 lines with: $3"; exit 1; }
}
expect options.stop-delay-ms=0 1 '^    stop-delay-ms:'
expect options.stop-delay-ms=0 1 '^    stop-delay-ms: 0$'
expect monitoring=true,token.monitoringSecret=viewer 1 'credentials: {name: viewer, key: token}'
expect monitoring=true 1 'credentials:'
expect monitoring=true 1 'credentials: {name: assent-monitoring, key: token}'
expect 'imagePullSecrets[0].name=extra' 1 '^        - name: extra$'
expect 'extraVolumes[0].name=extra' 1 '^        - name: extra$'
expect 'extraEnv[0].name=extra,extraVolumeMounts[0].name=extra' 2 '^            - name: extra$'
helm template assent deploy/helm/assent --set replicas=2 2>&1 | grep -q 'replicas must be odd'
expect nodeSelector.pool=coordinators 1 '^        pool: coordinators$'
expect 'tolerations[0].key=coordinators' 1 '^      - key: coordinators$'
expect 'topologySpreadConstraints[0].topologyKey=zone' 1 '^      - topologyKey: zone$'
expect priorityClassName=high 1 '^      priorityClassName: high$'
expect nodeAffinity.kept=as-written 1 '^          kept: as-written$'
expect podLabels.team=pay,podAnnotations.team=pay 2 '^        team: pay$'
for number in 20270108 0.7 0; do
    printf 'image: {tag: %s}\nstorage: {size: 21474836480}\n' "$number" >"$work/numbers.yaml"
    helm template assent deploy/helm/assent -f "$work/numbers.yaml" >"$out"
    grep -q " image: assent:$number\$" "$out"
    grep -q '{storage: 21474836480}' "$out"
done
expect image.tag=20270108 1 ' image: assent:20270108$'
expect image.tag=null 1 ' image: assent:[0-9][0-9.]*$'
for slip in antiAffinity=Required replicaCount=5 storage.storageClass=fast monitoring.enabled=false; do
    helm template assent deploy/helm/assent --set "$slip" 2>&1 | grep -q "don't meet the specifications" ||
        { echo "$slip is accepted"; exit 1; }
done

# Growing changes nothing but the number, so no pod restarts.
helm template assent deploy/helm/assent >"$work/three"
helm template assent deploy/helm/assent --set replicas=5,initialReplicas=3 >"$work/five"
sed 's/^  replicas: 3$/  replicas: 5/' "$work/three" | diff -u - "$work/five"

# upgrade REPLICAS READY VALUES: render as `helm upgrade` does; a value stands in for the API server's response.
cp -rL deploy/helm/assent "$work/chart"
rm "$work/chart/values.schema.json"
sed -i 's/lookup "apps[^|]*|/.Values.installed |/' "$work/chart/templates/_helpers.tpl"
upgrade() {
    cat >"$work/installed.yaml" <<EOF
installed:
  spec: {replicas: $1, template: {spec: {containers: [{env: [{name: ASSENT_CLUSTER, value: "1=a,2=b,3=c"}]}]}}}
  status: {readyReplicas: $2}
EOF
    helm template assent "$work/chart" -f "$work/installed.yaml" --set "$3" "${4:---no-hooks}" 2>"$out"
}
upgrade 3 3 replicas=3 --show-only=templates/rollback.yaml | grep -q 'helm.sh/hook: pre-rollback'
upgrade 3 3 replicas=5 | diff -u "$work/five" -
upgrade 5 5 replicas=5 | diff -u "$work/five" -
upgrade 3 2 upgradeWhileUnready=true | diff -u "$work/three" -
upgrade 3 2 image.tag=next || true
grep -q 'a pod is not ready' "$out"
upgrade 5 5 replicas=3 || true
grep -q 'replicas cannot shrink' "$out"
