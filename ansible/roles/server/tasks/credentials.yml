---
# With --limit, the issuing server may not have been inspected.
- name: Check the cluster of the issuing server
  ansible.builtin.shell:
    cmd: |
      {{ tutti_identity_checks }}
      [ -n "$(check_cluster server)" ] || exit 0
      echo {{ (tutti_entry ~ ' ' ~ tutti_blockers.cluster) | quote }} >&2
      exit 1
  delegate_to: "{{ tutti_entry }}"
  changed_when: false

# Issued on a server, which has the CA key, and stored only on the control machine.
- name: Create the administrator's credentials
  ansible.builtin.shell:
    cmd: |
      set -e
      umask 077
      d=$(mktemp -d -p /dev/shm)
      trap 'rm -rf "$d"' EXIT
      export KUBECONFIG=/etc/tutti/node.kubeconfig
      tuttictl pki issue --dir {{ tutti_pki }} --out "$d" user admin --groups tutti:admins \
        --hours {{ tutti_admin_hours | default(8760) }} >&2
      # --embed is the former name of --embed-certs, which the previous release does not accept.
      tuttictl kubeconfig -s {{ tutti_server_urls | join(' -s ') }} --ca {{ tutti_pki }}/ca.crt \
        --cert "$d/admin.crt" --key "$d/admin.key" --embed -o "$d/kubeconfig" >&2
      cat "$d/kubeconfig"
  delegate_to: "{{ tutti_entry }}"
  register: tutti_credentials
  changed_when: true
  no_log: true

- name: Save the credentials on the control machine
  ansible.builtin.copy:
    content: "{{ tutti_credentials.stdout }}\n"
    dest: "{{ tutti_admin_file }}"
    mode: "0600"
    backup: true # it may be a file of the administrator's own
  delegate_to: localhost
  become: false
  no_log: true
