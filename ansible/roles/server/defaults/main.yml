---
# Additional `tuttid server` options: {log-level: debug}.
tutti_server_options: {}
# Sources of Terraform providers that may be installed: ["hashicorp/*"].
tutti_provider_allow: []
# Where to find them: directories, https URLs of network mirrors, and "direct". Empty means their registries.
tutti_provider_mirrors: []
# The address at which browsers open the web console: https://tutti.example.com:8443. Empty disables the console listener.
tutti_console_url: ""
tutti_console_port: 8443
# Its certificate chain and key, on the control machine. The key may be encrypted with Ansible Vault.
tutti_console_cert_file: ""
tutti_console_key_file: ""
# Whether the other servers must be healthy before a running server's files change, and how many seconds to wait for that.
tutti_precheck: true
tutti_precheck_timeout: 120
