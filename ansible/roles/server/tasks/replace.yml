---
# Removal revokes the certificate and invalidates the data, so both are deleted.
- name: List the members
  ansible.builtin.command:
    cmd: "{{ tutti_as_self }} cluster status -o json"
  delegate_to: "{{ tutti_entry }}"
  register: tutti_status
  changed_when: false
  check_mode: false

- name: Remove the member
  ansible.builtin.include_tasks: admin.yml
  vars:
    tutti_args: [cluster, remove, "{{ inventory_hostname }}"]
  when:
    - inventory_hostname in (tutti_status.stdout | from_json).members | map(attribute='name')
    - not ansible_check_mode

- name: Stop the server
  ansible.builtin.systemd:
    name: tuttid-server
    state: stopped

- name: Remove its data
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: [/var/lib/tutti/server, "{{ tutti_pki }}"]
