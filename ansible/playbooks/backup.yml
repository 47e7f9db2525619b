---
# Copies a verified backup and the encrypted keys needed to restore it to the control machine:
#   ansible-playbook playbooks/backup.yml -e @passphrase.yml        # tutti_passphrase: …, encrypted with ansible-vault
- name: Back up the cluster
  hosts: tutti_servers
  gather_facts: false
  any_errors_fatal: true
  vars:
    tutti_backup_dir: "{{ inventory_dir }}/backups"
    tutti_backups_kept: 14
    tutti_backup_name: "{{ tutti_cluster }}-{{ lookup('ansible.builtin.pipe', 'date -u +%Y%m%dT%H%M%SZ') }}"
  tasks:
    - name: Check the passphrase length
      ansible.builtin.assert:
        that: tutti_passphrase is not defined or tutti_passphrase | string | length >= 12
        fail_msg: tutti_passphrase needs at least 12 characters
        quiet: true
      run_once: true

    - name: Inspect all servers
      ansible.builtin.include_role:
        name: server
        tasks_from: survey

    - name: Get the cluster status from each running server
      ansible.builtin.shell: # noqa command-instead-of-module
        cmd: systemctl is-active --quiet tuttid-server && {{ tutti_as_self }} cluster status -o json
      register: tutti_status
      changed_when: false
      check_mode: false
      failed_when: false
      when: inventory_hostname in tutti_with_data

    - name: Record whether the server is a member
      ansible.builtin.set_fact:
        tutti_is_member: >-
          {{ tutti_reported.leader | default('', true) | length > 0 and inventory_hostname in tutti_reported.members | map(attribute='name') }}
      vars:
        tutti_reported: "{{ tutti_status.stdout | default('{}', true) | from_json }}"

    - name: Take the backup
      ansible.builtin.include_role:
        name: server
        tasks_from: backup
      run_once: true
