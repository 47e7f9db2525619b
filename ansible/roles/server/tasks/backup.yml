---
# A removed server keeps its data and keys, but does not receive key rotations.
- name: Select a running member as the source of the keys
  ansible.builtin.set_fact:
    tutti_entry: "{{ tutti_with_data | select('in', tutti_members) | first | default('') }}"
  vars:
    tutti_members: >-
      {{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('tutti_is_member') | map(attribute='inventory_hostname') | list }}

- name: Check that a member is running
  ansible.builtin.assert:
    that: tutti_entry | length > 0
    fail_msg: "No server of this run is a running member of the cluster {{ tutti_cluster }} with a leader. No backup was taken."
    quiet: true

# Backups share a directory with their keys. The fingerprint in its name keeps a later cluster with the same name, or
# another CA, from overwriting or reusing those keys.
- name: Compute the fingerprint of the cluster keys
  ansible.builtin.shell:
    # Identical on all servers: the files differ only in whitespace.
    cmd: set -o pipefail; cat ca.crt ca.key seal.key | tr -d '[:space:]' | sha256sum | cut -c -8
    chdir: "{{ tutti_pki }}"
    executable: /bin/bash
  delegate_to: "{{ tutti_entry }}"
  register: tutti_fingerprint
  changed_when: false

- name: Set the backup path
  ansible.builtin.set_fact:
    tutti_backup_folder: "{{ tutti_folder }}"
    tutti_backup: "{{ tutti_folder }}/{{ tutti_backup_name }}"
  vars:
    tutti_folder: "{{ [tutti_started_in, tutti_backup_dir, tutti_cluster ~ '-' ~ tutti_fingerprint.stdout] | path_join }}"

- name: Create the local backup directory
  ansible.builtin.file:
    path: "{{ tutti_backup_folder }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  become: false

- name: Create and fetch the backup
  block:
    - name: Write the backup on a server
      ansible.builtin.include_tasks: admin.yml
      vars:
        tutti_args: [cluster, backup, "{{ tutti_staged_backup }}"]

    - name: Verify the backup
      ansible.builtin.command:
        cmd: tuttictl cluster verify {{ tutti_staged_backup }}
      delegate_to: "{{ tutti_entry }}"
      changed_when: false

    # With sudo, Ansible would hold several copies of the file in memory, competing with the server.
    - name: Get the login user
      ansible.builtin.command:
        cmd: id -un
      delegate_to: "{{ tutti_entry }}"
      vars:
        ansible_become: false
      register: tutti_login_user
      changed_when: false

    - name: Make the backup readable by the login user
      ansible.builtin.file:
        path: "{{ tutti_staged_backup }}"
        owner: "{{ tutti_login_user.stdout }}"
        mode: "0400"
      delegate_to: "{{ tutti_entry }}"

    - name: Fetch the backup
      ansible.builtin.fetch:
        src: "{{ tutti_staged_backup }}"
        dest: "{{ tutti_backup_folder }}/unfinished"
        flat: true
      delegate_to: "{{ tutti_entry }}"
      vars:
        ansible_become: false
  always:
    - name: Remove the staged backup
      ansible.builtin.file:
        path: "{{ tutti_staged_backup }}"
        state: absent
      delegate_to: "{{ tutti_entry }}"

- name: Rename the completed backup
  ansible.builtin.command:
    cmd: mv {{ (tutti_backup_folder ~ '/unfinished') | quote }} {{ tutti_backup | quote }}
    creates: "{{ tutti_backup }}"
  delegate_to: localhost
  become: false

# Each server compares its key IDs with the stored data. The uri module of Ansible 2.14 fails with Python 3.12.
- name: Get the metrics of the server
  ansible.builtin.command:
    cmd: python3 -I - {{ hostvars[tutti_entry].tutti_api }} {{ tutti_entry | quote }}
    chdir: "{{ tutti_pki }}"
    stdin: |
      import http.client, ssl, sys
      context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
      context.load_verify_locations("ca.crt")
      context.load_cert_chain(sys.argv[2] + ".crt", sys.argv[2] + ".key")
      connection = http.client.HTTPSConnection(sys.argv[1], context=context, timeout=10)
      connection.request("GET", "/metrics")
      response = connection.getresponse()
      print(response.read().decode())
      sys.exit(response.status != 200)
  delegate_to: "{{ tutti_entry }}"
  register: tutti_metrics
  changed_when: false
  until: tutti_metrics is succeeded

- name: Check that the server has the cluster's encryption key
  ansible.builtin.assert:
    that: "'tutti_encryption_key_mismatch 1' not in tutti_metrics.stdout_lines"
    fail_msg: >-
      {{ tutti_backup }} is complete, but {{ tutti_entry }} has the wrong encryption key, so no keys
      were saved. Run this playbook with --limit 'all:!{{ tutti_entry }}', and see docs/ops/joining.md, "A wrong or lost key".
    quiet: true

- name: Read the cluster's keys
  ansible.builtin.slurp:
    src: "{{ tutti_pki }}/{{ item }}"
  loop: [ca.crt, ca.key, seal.key]
  delegate_to: "{{ tutti_entry }}"
  register: tutti_keys
  no_log: true
  when: tutti_passphrase is defined

- name: Save the keys, encrypted
  ansible.builtin.copy:
    content: "{{ tutti_keys.results | items2dict(key_name='item', value_name='content') | to_json | ansible.builtin.vault(tutti_passphrase) }}"
    dest: "{{ tutti_backup_folder }}/keys"
    mode: "0600"
    decrypt: false
    force: false # all retained backups depend on the existing file
  delegate_to: localhost
  become: false
  no_log: true
  when: tutti_passphrase is defined

- name: Decrypt the saved keys
  ansible.builtin.assert:
    that: "'seal.key' in tutti_saved_keys | ansible.builtin.unvault(tutti_passphrase) | from_json"
    quiet: true
  vars:
    tutti_saved_keys: "{{ lookup('ansible.builtin.pipe', 'cat ' ~ (tutti_backup_folder ~ '/keys') | quote) }}"
  register: tutti_decryption
  ignore_errors: true # reported below, without the keys
  no_log: true
  when: tutti_passphrase is defined

- name: Check that the passphrase decrypts the saved keys
  ansible.builtin.assert:
    that: tutti_decryption is not failed
    fail_msg: >-
      {{ tutti_backup }} is complete, but tutti_passphrase does not decrypt {{ tutti_backup_folder }}/keys, which is
      unchanged. Correct the passphrase. To change it, run "ansible-vault rekey" on that file. If the passphrase is lost or the
      file is corrupt, rename the file and run this playbook again.
    quiet: true

# The keys do not change, so saving them once is enough.
- name: Check whether the keys are saved
  ansible.builtin.stat:
    path: "{{ tutti_backup_folder }}/keys"
  delegate_to: localhost
  become: false
  register: tutti_kept_keys

# The new backup is never a candidate for removal: if the clock is behind, its name sorts as the oldest.
- name: List the earlier backups
  ansible.builtin.find:
    paths: "{{ tutti_backup_folder }}"
    patterns: ["{{ tutti_cluster | regex_escape }}-[0-9]{8}T[0-9]{6}Z$"]
    excludes: ["{{ tutti_backup | basename | regex_escape }}$"]
    use_regex: true
  delegate_to: localhost
  become: false
  register: tutti_backups

- name: Remove the oldest backups
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ (tutti_backups.files | map(attribute='path') | sort(reverse=true))[(tutti_backups_kept | int) - 1 :] }}"
  when: tutti_backups_kept | int > 0
  delegate_to: localhost
  become: false

- name: Check that the backup can be restored
  ansible.builtin.assert:
    that: tutti_kept_keys.stat.exists
    fail_msg: >-
      {{ tutti_backup }} is complete but cannot be restored without the cluster's keys, and they are not beside it: run this
      once with tutti_passphrase (-e @passphrase.yml), which keeps them there, encrypted.
    quiet: true
