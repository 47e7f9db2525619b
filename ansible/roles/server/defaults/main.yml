---
# Additional `tuttid server` options: {log-level: debug}.
tutti_server_options: {}
