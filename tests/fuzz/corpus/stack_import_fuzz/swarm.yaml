version: "3.9"
services:
  api:
    image: example.com/api
    command: [serve, --password=hunter2]
    expose: [8080]
    networks: {back: {aliases: [backend, api.internal]}}
    configs: [{source: site, target: /etc/site.conf, mode: 0440, uid: "1"}]
    secrets: [key]
    healthcheck: {test: [CMD, check], start_period: 1m}
    deploy:
      replicas: 3
      endpoint_mode: vip
      update_config: {parallelism: 2, delay: 10s, order: start-first, failure_action: pause}
      resources: {limits: {cpus: "0.5", memory: 50M}, reservations: {memory: 20M}}
      placement: {constraints: [node.labels.zone == a, node.role == manager]}
  agent:
    image: example.com/agent
    ports: [{target: 9100, published: 9100, mode: host}]
    volumes: ["/proc:/host/proc:ro"]
    depends_on: [api]
    networks: [back]
    deploy: {mode: global, restart_policy: {condition: on-failure}}
networks:
  back: {driver: overlay}
configs:
  site: {file: site.conf}
secrets:
  key: {external: true}
