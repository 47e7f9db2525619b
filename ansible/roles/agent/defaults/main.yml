---
# Additional `tuttid agent` options: {node-labels: "zone=a", runtime-endpoint: "unix:///…"}.
tutti_agent_options: {}
# Seconds to wait for a node that was Ready before its update to become Ready again.
tutti_agent_ready_timeout: 120
# Installs Debian's containerd if it is missing. Set to false to use another CRI runtime; see tutti_agent_options.
tutti_containerd: true
# Installs Debian's HAProxy, with which the agent serves Ingresses, if it is missing.
tutti_haproxy: true
# Mirrors and private CAs by image registry: {docker.io: {mirrors: ["https://mirror.example.com"], ca: files/ca.crt}}.
tutti_registries: {}
tutti_containerd_directory: /etc/containerd
