---
# A server stops only while all others are in order, and hands over first when it leads.
- name: Ask whether it may stop
  ansible.builtin.command:
    cmd: "{{ tutti_as_self }} cluster check --without {{ inventory_hostname | quote }} --wait 120"
  register: tutti_gate
  changed_when: false
  when: tutti_server_urls | length > 1

- name: Hand over the leadership
  ansible.builtin.include_tasks: admin.yml
  vars:
    # The former name of transfer-leader: during an upgrade, the previous release runs this.
    tutti_words: [cluster, transfer]
  when: (inventory_hostname ~ ' leads') in tutti_gate.stdout | default('')
