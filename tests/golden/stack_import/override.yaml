services:
  web:
    environment: {LEVEL: 1.10}
    ports: ["80:8080"]
    volumes: [{type: tmpfs, target: /cache, tmpfs: {size: 64m}}]
    helthcheck: {test: "true"}
