---
# Variables derived from the inventory. Put settings in the inventory; defaults are here and in roles/*/defaults.

# The IP address that the host listens on. Set tutti_address if it differs from the address Ansible connects to.
tutti_ip: "{{ tutti_address | default(ansible_host | default(inventory_hostname)) }}"
tutti_netloc: "{{ '[' ~ tutti_ip ~ ']' if ':' in tutti_ip else tutti_ip }}"
tutti_api: "{{ tutti_netloc }}:{{ tutti_api_port | default(6443) }}"
tutti_peer: "{{ tutti_netloc }}:{{ tutti_peer_port | default(7443) }}"
tutti_server_urls: "{{ groups['tutti_servers'] | map('extract', hostvars, 'tutti_api') | map('regex_replace', '^', 'https://') }}"

# Conditions that stop a run before any change, keyed by tutti_todo entry (roles/server/tasks/inspect.yml).
tutti_blockers:
  unreachable: cannot be reached
  address: "does not have the address {{ tutti_ip }}, which other hosts use to reach it (tutti_address)"
  name: is at an address where a host of another name was installed (to rename a host, uninstall it under its former name)
  cluster: "has the certificate of a cluster other than {{ tutti_cluster }} (check its address and tutti_cluster)"
  disk: has less than 512 MiB of disk left
tutti_blocker: "{{ tutti_todo | default([]) | map('extract', tutti_blockers) | select('defined') | join(' and ') }}"
# Defines shell functions that print a key of tutti_blockers if the installed role $1 (server or agent) differs from the
# inventory. A certificate contains spiffe://CLUSTER/ROLE/NAME. Hosts may not have openssl.
tutti_identity_checks: |
  check_name() {
    installed=$(sed -n 's/^name = //p' "/etc/tutti/$1.conf" 2>/dev/null)
    [ -z "$installed" ] || [ "$installed" = {{ inventory_hostname | quote }} ] || echo name
  }
  check_cluster() {
    clusters=$(for file in {{ tutti_pki }}/*.crt /var/lib/tutti-agent/*.crt; do
      sed '/^-----BEGIN/d; /^-----END/,$d' "$file" | base64 -d | LC_ALL=C grep -ao "spiffe://[^/]*/$1/"
    done 2>/dev/null | cut -d / -f 3)
    [ -z "$clusters" ] || echo "$clusters" | grep -qxF {{ tutti_cluster | quote }} || echo cluster
  }

# Relative paths are resolved from the working directory, not from the playbook directory.
tutti_started_in: "{{ lookup('ansible.builtin.env', 'PWD') }}"

# The administrator's credentials, on the control machine only.
tutti_admin_file: "{{ [tutti_started_in, tutti_kubeconfig | default(inventory_dir ~ '/admin.kubeconfig')] | path_join }}"
# True if the credentials exist, have a fifth of their lifetime left, and list every server.
tutti_admin_valid: >-
  {{ lookup('ansible.builtin.pipe', 'find ' ~ tutti_admin_file | quote ~ ' -mmin -'
            ~ (tutti_admin_hours | default(8760) | int * 48) ~ ' 2>/dev/null || :') | length > 0
     and tutti_server_urls | reject('in', lookup('ansible.builtin.file', tutti_admin_file)) | list | length == 0 }}
# Runs tuttictl as the administrator. The kubeconfig is read from stdin and never written to disk.
tutti_as_admin: >-
  umask 077; f=$(mktemp -p /dev/shm) && trap 'rm -f "$f"' EXIT && cat >"$f" && tuttictl --kubeconfig "$f" "$@"
# Runs tuttictl with the server's own read-only credentials.
tutti_as_self: tuttictl --kubeconfig /etc/tutti/node.kubeconfig --request-timeout 10

tutti_deb: /var/cache/tutti.deb
# Staging path for a backup before it is fetched; writable only by root.
tutti_staged_backup: /var/cache/tutti.backup
# The backup being restored; exists until the restore completes.
tutti_restoring: /var/lib/tutti/restoring.backup
tutti_backup_file: "{{ [tutti_started_in, tutti_backup] | path_join }}"
tutti_backup_sum: "{{ lookup('ansible.builtin.pipe', 'sha1sum <' ~ tutti_backup_file | quote) | split | first }}"
# tutti_package is a .deb file, or a directory with one for each architecture.
tutti_package_path: "{{ [tutti_started_in, tutti_package] | path_join }}"
tutti_package_files: >-
  {{ [tutti_package_path] if tutti_package_path.endswith('.deb')
     else query('ansible.builtin.fileglob', tutti_package_path ~ '/tutti_*.deb') }}
tutti_deb_sums: >-
  {{ lookup('ansible.builtin.pipe', 'sha1sum -- ' ~ (tutti_package_files or [tutti_package_path]) | map('quote') | join(' '))
     | regex_findall('(?m)^[0-9a-f]{40}') }}
# Exists from the start of a Ready node's update until the node is Ready again.
tutti_update_marker: /etc/tutti/agent.updating
tutti_pki: /var/lib/tutti/pki
# Comma-separated names of the servers whose data is discarded.
tutti_replaced: "{{ (tutti_replace | default('')).split(',') | map('trim') | select | list }}"
