# First load the image of `make dist`:  docker load -i build/dist/assent-image-*.tar
#
# Three nodes and the demonstration:  docker compose -f deploy/compose.yaml up -d
#                                     docker compose -f deploy/compose.yaml run --rm demo
# With Prometheus and Grafana (on port 3000):  docker compose -f deploy/compose.yaml --profile monitoring up -d
#
# The nodes have no authentication, so their ports are published only on loopback.
name: assent

x-node: &node
  image: &image assent:0.8.0
  pull_policy: never
  read_only: true
  restart: unless-stopped
  stop_grace_period: 30s
x-options: &options
  ASSENT_CLUSTER: 1=node-1:9081,2=node-2:9081,3=node-3:9081
  ASSENT_INSECURE: "true"

services:
  node-1:
    <<: *node
    environment: {<<: *options, ASSENT_ID: "1", ASSENT_HOST: node-1}
    volumes: ["node-1:/var/lib/assent"]
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:7080:7080"]
  node-2:
    <<: *node
    environment: {<<: *options, ASSENT_ID: "2", ASSENT_HOST: node-2}
    volumes: ["node-2:/var/lib/assent"]
    ports: ["127.0.0.1:8081:8080", "127.0.0.1:7081:7080"]
  node-3:
    <<: *node
    environment: {<<: *options, ASSENT_ID: "3", ASSENT_HOST: node-3}
    volumes: ["node-3:/var/lib/assent"]
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:7082:7080"]

  # run --rm demo NAME: another one of docs/modes/http.md#demonstrations.  The nodes call it back at its address.
  demo:
    image: *image
    pull_policy: never
    profiles: [demo]
    healthcheck: {disable: true}
    entrypoint:
      - sh
      - -c
      - exec assent-demo "$$0" --endpoints node-1:8080,node-2:8080,node-3:8080 --host "$$(hostname -i)" "$$@"
    command: [transfer]
    depends_on:
      node-1: {condition: service_healthy}

  prometheus:
    image: prom/prometheus:v3.16.0
    profiles: [monitoring]
    volumes: ["./prometheus:/etc/prometheus:ro"]
    command: [--config.file=/etc/prometheus/prometheus.yaml]
    ports: ["127.0.0.1:9090:9090"]
  grafana:
    image: grafana/grafana:13.3.1
    profiles: [monitoring]
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true"}
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/assent.json:/var/lib/grafana/dashboards/assent.json:ro
    ports: ["127.0.0.1:3000:3000"]

volumes: {node-1: , node-2: , node-3: }
