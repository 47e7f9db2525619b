---
# Converges one node without disrupting its pods. `tutti_todo` lists the pending work (server/tasks/inspect.yml).
- name: Record that the node is Ready before the update
  ansible.builtin.shell:
    cmd: |
      {{ tutti_read_ready }}
      read_ready
      [ "$status" = True ] || exit 0
      touch {{ tutti_update_marker }} && echo recorded
    removes: /etc/tutti/agent.conf
  register: tutti_was_ready
  changed_when: tutti_was_ready.stdout == 'recorded'
  when: not ansible_check_mode

- name: Install the package
  ansible.builtin.include_tasks: ../../server/tasks/package.yml
  when: "'package' in tutti_todo"

- name: Install the container runtime
  ansible.builtin.shell: # noqa command-instead-of-module
    cmd: |
      apt-get -q update
      apt-get -o DPkg::Lock::Timeout=300 install --yes --no-install-recommends containerd
    creates: /usr/bin/containerd
  environment:
    DEBIAN_FRONTEND: noninteractive
  when: tutti_containerd | bool

- name: Install HAProxy for Ingresses
  ansible.builtin.shell: # noqa command-instead-of-module
    cmd: |
      apt-get -q update
      apt-get -o DPkg::Lock::Timeout=300 install --yes --no-install-recommends haproxy
    creates: /usr/sbin/haproxy
  environment:
    DEBIAN_FRONTEND: noninteractive
  when: tutti_haproxy | bool

- name: Get the node certificate
  when:
    - "'certificate' in tutti_todo"
    - not ansible_check_mode
  block:
    # A node can join while one server is down.
    - name: Find a reachable server
      ansible.builtin.shell:
        cmd: |
          {% for name in groups['tutti_servers'] %}
          timeout 5 bash -c ': </dev/tcp/{{ hostvars[name].tutti_ip }}/{{ hostvars[name].tutti_api_port | default(6443) }}' &&
            echo {{ name }} && exit
          {% endfor %}
          exit 1
      register: tutti_answering
      changed_when: false

    # The next task sends the administrator's credentials to the host that the node has named.
    - name: Check the name of that server
      ansible.builtin.assert:
        that: tutti_answering.stdout in groups['tutti_servers']
        fail_msg: >-
          {{ inventory_hostname }} reported a server that is not in the inventory group tutti_servers. The node may be compromised.
          To continue without it: --limit 'all:!{{ inventory_hostname }}'.
        quiet: true

    - name: Create a join token
      ansible.builtin.include_tasks: ../../server/tasks/admin.yml
      vars:
        tutti_entry: "{{ tutti_answering.stdout }}"
        tutti_args: [pki, token, agent, --name, "{{ inventory_hostname }}"]

    - name: Join with the token
      ansible.builtin.command:
        cmd: >-
          tuttictl pki join -s https://{{ hostvars[tutti_answering.stdout].tutti_api }} --name {{ inventory_hostname | quote }}
          --out {{ tutti_certificate | dirname }}
        stdin: "{{ tutti_answer.stdout }}"
      register: tutti_joined
      changed_when: true
      failed_when: false
      no_log: true

    - name: Check that the join succeeded
      ansible.builtin.assert:
        that: tutti_joined.rc == 0
        fail_msg: "{{ tutti_joined.stderr | default('no response') }}"
        quiet: true

- name: Write the configuration
  ansible.builtin.include_tasks: ../../server/tasks/files.yml
  when: not ansible_check_mode or 'certificate' not in tutti_todo

- name: Run the service
  when: not ansible_check_mode
  block:
    - name: Inspect the host again
      ansible.builtin.include_tasks: ../../server/tasks/inspect.yml

    - name: Enable and start the service, or restart it
      ansible.builtin.systemd:
        name: tuttid-agent
        state: "{{ 'restarted' if 'restart' in tutti_todo or tutti_joined is changed else 'started' }}"
        enabled: true
      when: tutti_todo | length > 0 or tutti_joined is changed

    # The previous process's status remains for some time, so only a heartbeat since the start counts. Both times are from
    # the node's clock. The minimum uptime detects an agent that crashes after its first heartbeat.
    - name: Wait until the node is Ready again
      ansible.builtin.shell:
        cmd: |
          {{ tutti_read_ready }}
          uptime_min=10
          deadline=$(($(date +%s) + uptime_min + {{ tutti_agent_ready_timeout | int }}))
          while true; do
            read_ready
            if [ "$status" = True ]; then
              started=$(date -d "$(TZ=UTC systemctl show -p ExecMainStartTimestamp --value tuttid-agent)" +%s)
              systemctl is-active --quiet tuttid-agent && [ "$(date -d "$heartbeat" +%s)" -ge "$started" ] &&
                [ "$(date +%s)" -ge $((started + uptime_min)) ] && break
              message="the agent keeps restarting or has not reported its status"
            fi
            [ "$(date +%s)" -lt $deadline ] || { echo "$message"; exit 1; }
            sleep 1
          done
          rm {{ tutti_update_marker }}
      register: tutti_ready
      changed_when: tutti_ready.rc == 0
      failed_when: false
      when: "'ready' in tutti_todo"

    - name: Stop the rollout if the node is not Ready
      ansible.builtin.assert:
        that: tutti_ready.rc == 0
        fail_msg: >-
          {{ inventory_hostname }} is not Ready after its update ({{ tutti_ready.stdout }}). The rollout has stopped. Check
          "journalctl -u tuttid-agent" on the node. Fix the cause or restore the previous package and options, and run this playbook
          again. To continue without the node: --limit 'all:!{{ inventory_hostname }}'.
        quiet: true
      when: "'ready' in tutti_todo"
