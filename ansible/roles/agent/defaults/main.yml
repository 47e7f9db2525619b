---
# Additional `tuttid agent` options: {node-labels: "zone=a", runtime-endpoint: "unix:///…"}.
tutti_agent_options: {}
# Installs Debian's containerd if it is missing. Set to false to use another CRI runtime; see tutti_agent_options.
tutti_containerd: true
