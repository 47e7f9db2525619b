---
# Runs after survey.yml. Checks that changes are safe and determines the rollout order. Makes no changes.
- name: Check the names in tutti_replace
  ansible.builtin.assert:
    that: tutti_replaced | difference(ansible_play_hosts_all) | length == 0
    fail_msg: >-
      tutti_replace names {{ tutti_replaced | difference(ansible_play_hosts_all) | join(', ') }}, which is not a server of this
      run. Nothing was changed.
    quiet: true
  run_once: true

- name: Fail early if a server cannot take part
  ansible.builtin.assert:
    that: tutti_blocked | length == 0
    fail_msg: >-
      {% for name in tutti_blocked %}{{ name }} {{ hostvars[name].tutti_blocker }}. {% endfor %}Nothing was changed. Fix
      the cause; or continue without it, --limit 'all:!{{ tutti_blocked | first | default('') }}'; or take it out of the cluster,
      playbooks/remove.yml.
    quiet: true
  vars:
    tutti_blocked: >-
      {{ ansible_play_hosts_all | map('extract', hostvars) | rejectattr('tutti_blocker', 'equalto', '')
         | map(attribute='inventory_hostname') | list }}
  run_once: true

# Peers, the certificate and the node kubeconfig use the old address, so health checks would fail during the rollout.
# Only a single-server cluster can change its API address.
- name: Fail early if a member's address would change
  ansible.builtin.assert:
    that: tutti_moved | length == 0
    fail_msg: >-
      {% for name in tutti_moved %}{{ name }} runs with "{{ hostvars[name].tutti_todo | select('match', tutti_places)
      | join('", "') }}", the inventory specifies {{ hostvars[name].tutti_api }} and {{ hostvars[name].tutti_peer }}. {% endfor %}Nothing
      was changed. tutti_address, tutti_api_port and tutti_peer_port cannot be changed on a running cluster. Restore
      the former ones; then change those of one server after the other, each as a host's own variables, and replace it:
      -e tutti_replace={{ tutti_moved | first | default('') }}. A server that is alone needs a second one for that, or a new
      cluster from a backup, playbooks/restore.yml.
    quiet: true
  vars:
    tutti_places: "{{ '(api|peer)' if groups['tutti_servers'] | length > 1 else 'peer' }}-listen = "
    tutti_moved: >-
      {{ ansible_play_hosts_all | intersect(tutti_with_data) | map('extract', hostvars)
         | selectattr('tutti_todo', 'search', tutti_places) | map(attribute='inventory_hostname') | list }}
  run_once: true

# Prevents a second cluster: bootstrap only if all servers were inspected, none has data, and no admin kubeconfig of an
# earlier cluster exists.
- name: Check that no cluster exists before bootstrapping
  ansible.builtin.assert:
    that:
      - groups['tutti_servers'] | difference(ansible_play_hosts_all) | length == 0
      - tutti_replaced | length == 0
      - lookup('ansible.builtin.fileglob', tutti_admin_file) | length == 0
    fail_msg: >-
      No server has data, but no cluster is bootstrapped: that happens only when all servers of the inventory are part of
      this run (no --limit, no tutti_replace), and {{ tutti_admin_file }} is not there, which belongs to an earlier
      cluster. To restore that cluster: playbooks/restore.yml. To abandon it: move the file away.
    quiet: true
  when: tutti_with_data | length == 0
  run_once: true

# Agents would trust an empty cluster that has the same CA, and would stop all their pods.
- name: Check that no server has lost its data before bootstrapping
  ansible.builtin.assert:
    that: "'lost' not in tutti_todo"
    fail_msg: >-
      {{ inventory_hostname }} has the certificate or configuration of an existing cluster, but no server has data. Nothing was
      changed. Check that the volume of /var/lib/tutti/server is mounted. To restore a backup: playbooks/restore.yml. To
      abandon the cluster: playbooks/uninstall.yml with -e tutti_delete_data=true.
    quiet: true
  when: tutti_with_data | length == 0

- name: Get the cluster status
  ansible.builtin.command:
    cmd: "{{ tutti_as_self }} cluster status -o json"
  delegate_to: "{{ tutti_entry }}"
  register: tutti_status
  changed_when: false
  check_mode: false
  failed_when: false
  when: tutti_with_data | length > 0
  run_once: true

# New servers go first and the leader last, so leadership moves once. Unchanged servers are skipped.
- name: Set the order
  ansible.builtin.add_host:
    name: "{{ item }}"
    groups: [tutti_pending]
  loop: >-
    {{ (ansible_play_hosts_all | difference(tutti_with_data) | intersect([tutti_entry]))
       + (ansible_play_hosts_all | difference(tutti_with_data) | difference([tutti_entry]))
       + (ansible_play_hosts_all | intersect(tutti_with_data) | difference([tutti_leader]))
       + (ansible_play_hosts_all | intersect(tutti_with_data) | intersect([tutti_leader])) }}
  vars:
    tutti_answered: "{{ tutti_status.stdout | default('{}', true) | from_json }}"
    tutti_leader: "{{ tutti_answered.leader | default('') }}"
    tutti_voters: "{{ tutti_answered.members | default([]) | selectattr('role', 'eq', 'voter') | map(attribute='name') | list }}"
  when: hostvars[item].tutti_todo | length > 0 or item not in tutti_voters or item in tutti_replaced
  changed_when: false
  run_once: true
