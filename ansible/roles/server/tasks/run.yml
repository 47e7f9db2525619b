---
# An option file or package that was just brought means a restart, too; but an older run may have stopped before it.
- name: Inspect the host again
  ansible.builtin.include_tasks: inspect.yml

- name: Wait until it may stop
  ansible.builtin.include_tasks: prepare_stop.yml
  when: "'restart' in tutti_todo"

- name: Bring it up
  block:
    - name: Enable and start the service, or restart it with the programs and options that are there
      ansible.builtin.systemd:
        name: tuttid-server
        state: "{{ 'restarted' if 'restart' in tutti_todo else 'started' }}"
        enabled: true
      when: tutti_todo | intersect(['start', 'restart']) | length > 0

    - name: Wait until all servers are in order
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
          {{ inventory_hostname }} does not come up ({{ ansible_failed_result.stderr | default(ansible_failed_result.msg, true) }}).
          The other servers go on without it, and none was touched after it. Last log lines:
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
