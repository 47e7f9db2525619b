---
# Converges one node without disrupting its pods. `tutti_todo` lists the pending work (server/tasks/inspect.yml).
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
