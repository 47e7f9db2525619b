---
# Additional `tuttid server` options: {log-level: debug}.
tutti_server_options: {}
# Sources of Terraform providers that may be installed: ["hashicorp/*"].
tutti_provider_allow: []
# Where to find them: directories, https URLs of network mirrors, and "direct". Empty means their registries.
tutti_provider_mirrors: []
