x-common: &common
  restart: always
  cpu_shares: 2
services:
  web:
    <<: *common
    image: example.com/web:${TAG}
    command: sh -c 'echo $$(date) $${HOME}' --token hunter2
    env_file: web.env
    environment:
      - MODE=${EMPTY:-${MISSING-dev}}
      - DATABASE_URL=postgres://shop:${DB_PASSWORD}@db/shop
      - UNSET
    ports: ["80:8080", "127.0.0.1:9229:9229", "5000-5001:6000-6001/udp", 7000, "1:2-3"]
    volumes: [./site.conf:/etc/site.conf:ro, ./src:/src, /cache]
    depends_on:
      db: {condition: service_healthy}
      migrate_db: {condition: service_completed_successfully}
    labels: {team: shop, leak: "${DB_PASSWORD}"}
  migrate_db:
    build: .
    restart: on-failure:2
    depends_on: [db, web]
  db:
    image: postgres
    container_name: postgres
    user: postgres
    mem_limit: 1.5g
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password, DEBUG: no, SIZE: "${SIZE:?}"}
    secrets: [password]
    volumes: ["data:/var/lib/postgresql"]
    healthcheck: {test: "check -p ${DB_PASSWORD}", interval: 1m30s, retries: many}
  debug: {image: busybox, profiles: [debug]}
volumes:
  data: {driver: nfs}
secrets:
  password: {file: ./password.txt}
