---
- name: Write the configuration
  ansible.builtin.copy:
    content: "{{ tutti_files[item] }}"
    dest: /etc/tutti/{{ item }}
    mode: "0644"
  loop: "{{ tutti_files | list | intersect(tutti_todo) }}"
