---
# A server stops only while all others are healthy. A leader transfers leadership first.
- name: Check that the server can be stopped
  ansible.builtin.command:
    cmd: "{{ tutti_as_self }} cluster check --without {{ inventory_hostname | quote }} --wait 120"
  register: tutti_gate
  changed_when: false
  when: tutti_server_urls | length > 1

- name: Transfer leadership
  ansible.builtin.include_tasks: admin.yml
  vars:
    # The former name of transfer-leader: during an upgrade, the previous release runs this.
    tutti_args: [cluster, transfer]
  when: (inventory_hostname ~ ' leads') in tutti_gate.stdout | default('')
