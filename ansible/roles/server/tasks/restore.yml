---
# Older backups have their keys in CLUSTER.keys in the same directory.
- name: Find the cluster keys next to the backup
  ansible.builtin.stat:
    path: "{{ item }}"
  loop:
    - "{{ tutti_backup_file | dirname }}/keys"
    - "{{ tutti_backup_file | dirname }}/{{ tutti_cluster }}.keys"
  delegate_to: localhost
  become: false
  register: tutti_kept_keys

- name: Fail early if the keys are missing
  ansible.builtin.assert:
    that: tutti_kept_keys.results | selectattr('stat.exists') | length > 0
    fail_msg: >-
      {{ tutti_backup_file }} cannot be restored without the cluster's keys, and there is no
      {{ tutti_kept_keys.results | map(attribute='item') | join(' and no ') }}. Nothing was changed.
    quiet: true

- name: Fail early if the file with the newest CA is missing
  ansible.builtin.assert:
    that: ([tutti_started_in, tutti_ca_keys] | path_join) is file
    fail_msg: "There is no file {{ tutti_ca_keys }} (tutti_ca_keys). Nothing was changed."
    quiet: true
  when: tutti_ca_keys is defined

- name: Install the package
  ansible.builtin.include_tasks: package.yml
  when: "'package' in tutti_todo"

- name: Create the key directory
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: tutti
    group: tutti
    mode: "0700"
  loop: [/var/lib/tutti, "{{ tutti_pki }}"]

- name: Copy the cluster's keys
  ansible.builtin.copy:
    content: "{{ (tutti_keys | ansible.builtin.unvault(tutti_passphrase) | from_json)[item] | b64decode }}"
    dest: "{{ tutti_pki }}/{{ item }}"
    owner: tutti
    group: tutti
    mode: "0600"
  loop: [ca.crt, ca.key, seal.key]
  vars:
    tutti_keys: "{{ lookup('ansible.builtin.pipe', 'cat ' ~ tutti_keys_file | quote) }}"
    tutti_keys_file: >-
      {{ [tutti_started_in, tutti_ca_keys] | path_join if tutti_ca_keys is defined and item != 'seal.key'
      else tutti_kept_keys.results | selectattr('stat.exists') | map(attribute='item') | first }}
  no_log: true

- name: Issue the server certificate
  ansible.builtin.command:
    cmd: >-
      runuser -u tutti -- tuttictl pki issue --dir {{ tutti_pki }} server {{ inventory_hostname | quote }}
      --hosts {{ tutti_ip | quote }},localhost
    creates: "{{ tutti_pki }}/{{ inventory_hostname }}.crt"

- name: Copy the backup
  ansible.builtin.copy:
    src: "{{ tutti_backup_file }}"
    dest: "{{ tutti_restoring }}"
    owner: tutti
    group: tutti
    mode: "0600"

- name: Restore the data directory
  ansible.builtin.command:
    cmd: >-
      runuser -u tutti -- tuttictl cluster restore --from {{ tutti_restoring }} --data-dir /var/lib/tutti/server
      --name {{ inventory_hostname | quote }} --peer-address {{ tutti_peer }}
    creates: /var/lib/tutti/server/member

- name: Inspect the host
  ansible.builtin.include_tasks: inspect.yml

- name: Start the server
  ansible.builtin.include_tasks: start.yml

# The first certificate was issued offline. If a server with this name was ever removed or replaced, the backup lists
# the name as revoked, and only a certificate issued provably later is valid (ADR 0055).
- name: Reissue the certificate against the restored cluster
  ansible.builtin.shell:
    cmd: |
      runuser -u tutti -- sh -e <<'END'
      d=$(mktemp -d -p /dev/shm)
      trap 'rm -rf "$d"' EXIT
      tuttictl pki issue --dir {{ tutti_pki }} --out "$d" user restore --groups tutti:admins --hours 1
      tuttictl kubeconfig -s https://{{ tutti_api }} --ca {{ tutti_pki }}/ca.crt --cert "$d/restore.crt" \
        --key "$d/restore.key" -o "$d/kubeconfig"
      tuttictl cluster check --kubeconfig "$d/kubeconfig" --wait 120
      tuttictl pki issue --kubeconfig "$d/kubeconfig" --dir {{ tutti_pki }} server {{ inventory_hostname | quote }} \
        --hosts {{ tutti_ip | quote }},localhost
      END
  changed_when: true

- name: Remove the uploaded backup
  ansible.builtin.file:
    path: "{{ tutti_restoring }}"
    state: absent
