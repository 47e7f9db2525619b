---
- name: Write the configuration
  ansible.builtin.copy:
    content: "{{ tutti_files[item] }}"
    dest: /etc/tutti/{{ item }}
    group: "{{ 'tutti' if item.endswith('.key') else omit }}"
    mode: "{{ '0640' if item.endswith('.key') else '0644' }}"
  no_log: "{{ item.endswith('.key') }}"
  loop: "{{ tutti_files | list | intersect(tutti_todo) }}"
