---
# A new cluster from a backup, on servers without data: the machines of the inventory, or others in their place.
#   ansible-playbook playbooks/restore.yml -e tutti_backup=FILE -e tutti_confirm=CLUSTER -e @passphrase.yml
# Stop the rest of the old cluster first. docs/ops/backup.md describes what a restore loses.
- name: Restore the first server
  hosts: tutti_servers
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check the confirmation
      ansible.builtin.assert:
        that:
          - tutti_confirm | default('') == tutti_cluster
          - tutti_backup is defined
          - tutti_passphrase is defined
        fail_msg: "Give -e tutti_confirm={{ tutti_cluster }}, -e tutti_backup=FILE and tutti_passphrase"
        quiet: true
      run_once: true

    # Else those that are left out could go on with the old cluster beside the new one.
    - name: Check that the run includes all servers
      ansible.builtin.assert:
        that: groups['tutti_servers'] | difference(ansible_play_hosts_all) | length == 0
        fail_msg: >-
          A cluster is restored only when all servers of the inventory are part of the run (no --limit). Take those that are
          lost out of the inventory.
        quiet: true
      run_once: true

    - name: Inspect all servers
      ansible.builtin.include_role:
        name: server
        tasks_from: survey

    - name: Fail early if a server cannot take part
      ansible.builtin.assert:
        that: tutti_blocker | length == 0
        fail_msg: "{{ inventory_hostname }} {{ tutti_blocker }}. Nothing was changed."
        quiet: true

    - name: Check whether a restore was interrupted
      ansible.builtin.stat:
        path: "{{ tutti_restoring }}"
      register: tutti_interrupted

    # One of the same backup goes on.
    - name: Check that the server has no data
      ansible.builtin.assert:
        that: >-
          'data' in tutti_todo or (inventory_hostname == ansible_play_hosts_all | first
          and tutti_interrupted.stat.checksum | default('') == tutti_backup_sum)
        fail_msg: >-
          {{ inventory_hostname }} has data of a cluster, which is never written over. If it is what was just restored, go on
          with playbooks/site.yml. If it is to go: playbooks/uninstall.yml with -e tutti_delete_data=true.
        quiet: true

    - name: Restore on the first one
      ansible.builtin.include_role:
        name: server
        tasks_from: restore
      when: inventory_hostname == ansible_play_hosts_all | first

- name: Add all others
  ansible.builtin.import_playbook: site.yml
