---
- name: Write the configuration
  ansible.builtin.include_tasks: files.yml

- name: Enable and start the service
  ansible.builtin.systemd:
    name: tuttid-server
    state: started
    enabled: true
  failed_when: false
