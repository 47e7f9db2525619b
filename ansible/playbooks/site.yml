---
# Installs, scales, reconfigures and upgrades: converges every host to the inventory.
# An upgrade is this playbook with another tutti_package.
- name: Inspect all servers before anything is changed
  hosts: tutti_servers
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Inspect all servers
      ansible.builtin.include_role:
        name: server
        tasks_from: survey

    - name: Run preflight checks and determine the rollout order
      ansible.builtin.include_role:
        name: server
        tasks_from: preflight

    # Runs in parallel on new and stopped servers. Running servers get the package during the rollout.
    - name: Install the package where no server runs
      ansible.builtin.include_role:
        name: server
        tasks_from: package
      when:
        - "'package' in tutti_todo"
        - inventory_hostname not in tutti_with_data or 'start' in tutti_todo

    # Start them together, because one server alone may not reach quorum. Failures are reported during the rollout.
    - name: Start the servers that have data
      ansible.builtin.include_role:
        name: server
        tasks_from: start
      when:
        - "'start' in tutti_todo"
        - inventory_hostname in tutti_with_data
        - not ansible_check_mode

- name: Update servers one at a time
  hosts: tutti_pending
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  roles:
    - role: server

# Runs even if no server changed, because credentials expire.
- name: Renew the administrator's credentials
  hosts: tutti_servers
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Renew the credentials if they are due
      ansible.builtin.include_role:
        name: server
        tasks_from: credentials
      when:
        - not tutti_admin_valid | bool
        - not ansible_check_mode
      run_once: true

- name: Inspect all nodes
  hosts: tutti_agents
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Inspect all nodes
      ansible.builtin.include_role:
        name: agent
        tasks_from: survey

- name: Complete unfinished node updates
  hosts: tutti_agents_unfinished
  gather_facts: false
  any_errors_fatal: true
  roles:
    - role: agent

- name: Update nodes in batches
  hosts: tutti_agents_pending
  gather_facts: false
  serial: "{{ tutti_agents_at_a_time | default('20%') }}"
  any_errors_fatal: true
  roles:
    - role: agent

- name: Configure the image registries of all nodes
  hosts: tutti_agents
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure containerd
      ansible.builtin.include_role:
        name: agent
        tasks_from: registries

# Runs last, so that a site agent that fails to start cannot interrupt the rollout.
- name: Update the user of site agents
  hosts: tutti_servers:tutti_agents
  gather_facts: false
  tasks:
    # The unit changes the owner of the agent's files when it starts, also after a rollback.
    - name: Restart a site agent that runs as another user than its unit specifies
      ansible.builtin.shell: # noqa command-instead-of-module
        cmd: |
          uid=$(systemctl show --property UID --value tuttid-site)
          user=$(systemctl show --property User --value tuttid-site)
          systemctl --quiet is-active tuttid-site && [ "$uid" != "$(id -u "${user:-root}")" ] || exit 0
          echo restarting
          systemctl restart tuttid-site && exit 0
          echo "tuttid-site failed to start as the user $user. Read its log with journalctl -u tuttid-site," \
            "and move the files that it cannot read to /var/lib/tutti-site." >&2
          exit 1
      register: tutti_site_restart
      changed_when: tutti_site_restart.stdout | length > 0
