---
# Restores a backup as a new cluster on servers without data: the original machines or replacements.
#   ansible-playbook playbooks/restore.yml -e tutti_backup=FILE -e tutti_confirm=CLUSTER -e @passphrase.yml
# If the CA was rotated after the backup, add -e tutti_ca_keys=FILE with the newest file "keys".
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
        fail_msg: "Specify -e tutti_confirm={{ tutti_cluster }}, -e tutti_backup=FILE and tutti_passphrase"
        quiet: true
      run_once: true

    # Otherwise excluded servers could keep running the old cluster next to the new one.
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

    # An interrupted restore of the same backup resumes.
    - name: Check that the server has no data
      ansible.builtin.assert:
        that: >-
          'data' in tutti_todo or (inventory_hostname == ansible_play_hosts_all | first
          and tutti_interrupted.stat.checksum | default('') == tutti_backup_sum)
        fail_msg: >-
          {{ inventory_hostname }} has data of a cluster, which is never overwritten. If it was just restored, continue
          with playbooks/site.yml. To delete it: playbooks/uninstall.yml with -e tutti_delete_data=true.
        quiet: true

    - name: Restore the backup
      ansible.builtin.include_role:
        name: server
        tasks_from: restore
      when: inventory_hostname == ansible_play_hosts_all | first

- name: Add the remaining hosts
  ansible.builtin.import_playbook: site.yml

# Resuming is left to the operator, who must review the plan first.
- name: Report the pause
  hosts: tutti_servers[0]
  gather_facts: false
  tasks:
    - name: Show the next steps
      ansible.builtin.debug:
        msg: >-
          The cluster is restored. External effects, executions and site deliveries are paused. As an
          administrator, review them with "tuttictl cluster plan", then run
          "tuttictl cluster resume" (docs/ops/backup.md).
