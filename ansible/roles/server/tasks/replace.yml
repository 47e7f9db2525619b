---
# Its certificate is revoked with the removal, and its data could not be used any more: all goes.
- name: Check whether it is a member
  ansible.builtin.command:
    cmd: "{{ tutti_as_self }} cluster status -o json"
  delegate_to: "{{ tutti_entry }}"
  register: tutti_status
  changed_when: false
  check_mode: false

- name: Take it out of the cluster
  ansible.builtin.include_tasks: admin.yml
  vars:
    tutti_args: [cluster, remove, "{{ inventory_hostname }}"]
  when:
    - inventory_hostname in (tutti_status.stdout | from_json).members | map(attribute='name')
    - not ansible_check_mode

- name: Stop it
  ansible.builtin.systemd:
    name: tuttid-server
    state: stopped

- name: Remove its data
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: [/var/lib/tutti/server, "{{ tutti_pki }}"]
