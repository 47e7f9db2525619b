---
# Removes one server permanently; rejected if the cluster would lose quorum. Afterwards, remove it from the inventory.
#   ansible-playbook playbooks/remove.yml -e tutti_remove=s3 -e tutti_confirm=CLUSTER
- name: Remove a server from the cluster
  hosts: tutti_servers
  gather_facts: false
  any_errors_fatal: true # a removal that the cluster rejects must not stop the server
  vars:
    tutti_replaced: ["{{ tutti_remove | default('') }}"] # send requests to another server
  tasks:
    - name: Check the confirmation
      ansible.builtin.assert:
        that:
          - tutti_confirm | default('') == tutti_cluster
          - tutti_remove | default('') in ansible_play_hosts_all
          - groups['tutti_servers'] | length > 1
        fail_msg: "Specify -e tutti_confirm={{ tutti_cluster }} and -e tutti_remove=NAME, one of several servers"
        quiet: true
      run_once: true

    - name: Inspect all servers
      ansible.builtin.include_role:
        name: server
        tasks_from: survey

    - name: Check that another server of the cluster is reachable
      ansible.builtin.assert:
        that: tutti_with_data | length > 0
        fail_msg: "No other reachable server has data of the cluster {{ tutti_cluster }}. Nothing was changed."
        quiet: true
      run_once: true

    - name: Remove the member
      ansible.builtin.include_role:
        name: server
        tasks_from: admin
      vars:
        tutti_args: [cluster, remove, "{{ tutti_remove }}"]
        tutti_ok_codes: [0, 5] # 5: not a member, because an earlier run was interrupted
      run_once: true

    # If the host is lost, there is nothing to stop, and its address may belong to another host.
    - name: Stop the server if it is reachable
      ansible.builtin.systemd:
        name: tuttid-server
        state: stopped
        enabled: false
      when:
        - inventory_hostname == tutti_remove
        - tutti_todo | intersect(['name', 'cluster']) | length == 0
      ignore_unreachable: true
      any_errors_fatal: false
