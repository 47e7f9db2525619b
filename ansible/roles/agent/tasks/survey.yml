---
- name: Inspect all nodes
  ansible.builtin.include_tasks: ../../server/tasks/inspect.yml

- name: Check that all nodes are usable
  ansible.builtin.assert:
    that: tutti_blocker | length == 0
    fail_msg: >-
      {{ inventory_hostname }} {{ tutti_blocker }}. Nothing was changed on the nodes. Fix the cause; or continue without it,
      --limit 'all:!{{ inventory_hostname }}'
    quiet: true

# Nodes with an unfinished update get their own play, so that repeating a failed run affects no additional nodes.
- name: Select the nodes that need changes
  ansible.builtin.add_host:
    name: "{{ item }}"
    groups: "{{ 'tutti_agents_unfinished' if 'ready' in hostvars[item].tutti_todo else 'tutti_agents_pending' }}"
  loop: "{{ ansible_play_hosts_all | map('extract', hostvars) | rejectattr('tutti_todo', 'equalto', []) | map(attribute='inventory_hostname') | list }}"
  changed_when: false
  run_once: true
