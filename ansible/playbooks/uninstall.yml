---
# Removes tutti from all hosts of the inventory (or --limit) and stops their pods. Keeps the data unless -e
# tutti_delete_data=true is given. On a host with both roles, -e tutti_uninstall=server, agent or all selects what to remove.
#   ansible-playbook playbooks/uninstall.yml -e tutti_confirm=CLUSTER
- name: Uninstall
  hosts: tutti_servers:tutti_agents
  gather_facts: false
  vars:
    tutti_roles: "{{ ['server', 'agent'] if tutti_uninstall | default('all') == 'all' else [tutti_uninstall] }}"
    tutti_keeps_package: "{{ tutti_inspection.stdout_lines | intersect(['server', 'agent']) | difference(tutti_roles) | length > 0 }}"
    tutti_role_files:
      server: [/etc/tutti/server.conf, /etc/tutti/node.kubeconfig, /etc/tutti/console.crt, /etc/tutti/console.key,
               /run/tutti/begin, "{{ tutti_staged_backup }}"]
      agent: [/etc/tutti/agent.conf, "{{ tutti_update_marker }}"]
    tutti_role_data: {server: /var/lib/tutti, agent: /var/lib/tutti-agent}
    # The containerd socket that the agent uses. The k8s.io namespace can also contain other containers.
    tutti_socket: >-
      socket=$(sed -n 's,^runtime-endpoint = unix://,,p' /etc/tutti/agent.conf 2>/dev/null);
      socket=${socket:-/run/containerd/containerd.sock}
    tutti_ctr: timeout 60 ctr --address "$socket" --namespace k8s.io
  tasks:
    - name: Check the confirmation
      ansible.builtin.assert:
        that: tutti_confirm | default('') == tutti_cluster
        fail_msg: "Specify -e tutti_confirm={{ tutti_cluster }}"
        quiet: true

    - name: Validate tutti_uninstall
      ansible.builtin.assert:
        that: tutti_uninstall | default('all') in ['server', 'agent', 'all']
        fail_msg: tutti_uninstall must be server, agent or all
        quiet: true

    # Prints the blockers, ROLE for each configured role, and ROLE-data for each role that has data.
    - name: Inspect the host
      ansible.builtin.shell:
        cmd: |
          {{ tutti_identity_checks }}
          for role in {{ tutti_roles | join(' ') }}; do check_name $role; check_cluster $role; done
          for role in server agent; do [ ! -e /etc/tutti/$role.conf ] || echo $role; done
          [ ! -e {{ tutti_pki }} ] && [ ! -e /var/lib/tutti/server ] || echo server-data
          [ ! -e /var/lib/tutti-agent/ca.crt ] || echo agent-data
      register: tutti_inspection
      changed_when: false
      check_mode: false

    - name: Check the identity of the host
      ansible.builtin.assert:
        that: tutti_blocker | length == 0
        fail_msg: "{{ inventory_hostname }} {{ tutti_blocker }}. Nothing was changed."
        quiet: true
      vars:
        tutti_todo: "{{ tutti_inspection.stdout_lines | unique }}"
      any_errors_fatal: true

    - name: Check that the role to remove is unambiguous
      ansible.builtin.assert:
        that:
          - tutti_installed | length < 2 or ansible_limit is not defined
          - "'server' not in tutti_installed or 'tutti_servers' in group_names"
          - "'agent' not in tutti_installed or 'tutti_agents' in group_names"
        fail_msg: >-
          {{ inventory_hostname }} has the configuration or data of these roles: {{ tutti_installed | join(', ') }}. Nothing
          was changed. Specify the role to remove: -e tutti_uninstall=server, agent or all.
        quiet: true
      vars:
        tutti_installed: "{{ tutti_inspection.stdout_lines | map('replace', '-data', '') | unique }}"
      when: tutti_uninstall is not defined
      any_errors_fatal: true

    - name: Probe the container runtime
      ansible.builtin.shell:
        cmd: "{{ tutti_socket }}; [ ! -e /etc/tutti/agent.conf ] || {{ tutti_ctr }} version"
      register: tutti_runtime
      changed_when: false
      check_mode: false
      failed_when: false
      when: "'agent' in tutti_roles"

    - name: Check that the container runtime responds
      ansible.builtin.assert:
        that: tutti_runtime.rc == 0
        fail_msg: >-
          The pods of {{ inventory_hostname }} cannot be stopped: {{ tutti_runtime.stderr }}. Nothing was changed there. Start
          containerd. Where it is another runtime, or lost: kubectl drain {{ inventory_hostname }} --ignore-daemonsets
          --delete-emptydir-data --force, stop there what is left, remove /etc/tutti/agent.conf, and run this again.
        quiet: true
      when: "'agent' in tutti_roles"

    - name: Stop the service of the removed role
      ansible.builtin.systemd:
        name: tuttid-{{ tutti_uninstall }}
        state: stopped
        enabled: false
      when: tutti_keeps_package | bool

    - name: Remove the package, which stops the services
      ansible.builtin.command: # noqa command-instead-of-module
        cmd: apt-get -o DPkg::Lock::Timeout=300 purge --yes tutti
        removes: /usr/bin/tuttid
      environment:
        DEBIAN_FRONTEND: noninteractive
      when: not tutti_keeps_package | bool

    # Runs after the removal, when no check can fail and no agent restarts the pods. Containers are killed after 30
    # seconds. If one survives, the data is kept.
    - name: Stop the remaining pods
      ansible.builtin.shell:
        cmd: |
          {{ tutti_socket }}
          [ -S "$socket" ] || exit 0
          running() {
            ours=$({{ tutti_ctr }} containers ls -q 'labels."tutti.io/managed"==true') &&
              tasks=$({{ tutti_ctr }} tasks ls) || exit 1
            echo "$tasks" | awk -v ours="$(echo $ours)" '
              BEGIN { n = split(ours, ids); for (i = 1; i <= n; i++) is_ours[ids[i]] = 1 }
              is_ours[$1] && $3 != "STOPPED" { print $1 }'
          }
          for signal in SIGTERM 'SIGKILL --all'; do
            for second in $(seq 30); do
              left=$(running) || exit 1
              [ -n "$left" ] || exit 0
              [ "$second" != 1 ] || for id in $left; do
                echo "$id"
                {{ tutti_ctr }} tasks kill --signal $signal "$id" || :
              done
              sleep 1
            done
          done
          echo "failed to stop these containers:" $left >&2
          exit 1
      register: tutti_stopped
      changed_when: tutti_stopped.stdout | length > 0
      when: "'agent' in tutti_roles"

    - name: Remove the configuration
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop: >-
        {{ tutti_role_files[tutti_uninstall] if tutti_keeps_package | bool
           else ['/etc/tutti', '/run/tutti/begin', tutti_deb, tutti_staged_backup] }}

    # Host directories are bind-mounted here, so deleting their files would delete the originals. Each mount is made
    # private first, because an unmount can propagate to shared mounts.
    - name: Unmount pod volumes
      ansible.builtin.shell:
        cmd: |
          set -e
          while true; do
            place=$(awk '$5 ~ "^/var/lib/tutti-agent/" { print $5; exit }' /proc/self/mountinfo)
            [ -n "$place" ] || exit 0
            mount --make-rprivate "$place"
            umount --lazy "$place"
          done
      changed_when: false
      when: tutti_delete_data | default(false) | bool and 'agent' in tutti_roles

    - name: Remove the published container logs
      ansible.builtin.shell:
        cmd: |
          set -e
          [ /var/log/pods -ef /var/lib/tutti-agent/logs ] || exit 0
          umount --lazy /var/log/pods
          find /var/log/containers -maxdepth 1 -lname '/var/log/pods/*' -delete
      changed_when: false
      when: "'agent' in tutti_roles"

    - name: Remove the data
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop: "{{ tutti_roles | map('extract', tutti_role_data) | list }}"
      when: tutti_delete_data | default(false) | bool
