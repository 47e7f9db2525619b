---
# A new configuration or package requires a restart, including one that an interrupted run installed.
- name: Inspect the host again
  ansible.builtin.include_tasks: inspect.yml

- name: Wait until the server can be stopped
  ansible.builtin.include_tasks: prepare_stop.yml
  when: "'restart' in tutti_todo"

- name: Start the server
  block:
    - name: Enable and start or restart the service
      ansible.builtin.systemd:
        name: tuttid-server
        state: "{{ 'restarted' if 'restart' in tutti_todo else 'started' }}"
        enabled: true
      when: tutti_todo | intersect(['start', 'restart']) | length > 0

    - name: Wait until all servers are healthy
      ansible.builtin.command:
        cmd: "{{ tutti_as_self }} cluster check --wait 120"
      changed_when: false
  rescue:
    - name: Read the server log
      ansible.builtin.command:
        cmd: journalctl --unit tuttid-server --lines 5 --output cat --no-pager
      changed_when: false
      failed_when: false
      register: tutti_log

    - name: Report the failure and the recovery options
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }} failed to start ({{ ansible_failed_result.stderr | default(ansible_failed_result.msg, true) }}).
          The other servers keep running, and the rollout has stopped. Last log lines:
          {{ tutti_log.stdout | default('nothing') }} -- More: journalctl -u tuttid-server -n 50, there. To continue: fix the cause
          and run this playbook again. To roll back: the same with -e tutti_package=THE-FORMER-PACKAGE.deb, or with the former
          options.

- name: List the voters
  ansible.builtin.command:
    cmd: "{{ tutti_as_self }} cluster status -o json"
  register: tutti_status
  changed_when: false

- name: Promote the server to voter
  ansible.builtin.include_tasks: admin.yml
  vars:
    tutti_args: [cluster, promote, "{{ inventory_hostname }}"]
  when: >-
    inventory_hostname not in (tutti_status.stdout | from_json).members | selectattr('role', 'eq', 'voter')
    | map(attribute='name')

- name: Get the administrator's credentials
  ansible.builtin.include_tasks: credentials.yml
  when: not tutti_admin_valid | bool
