---
# Finds the servers that have data or are unreachable, and selects one for requests. Makes no changes.
- name: Check the console's certificate files
  ansible.builtin.assert:
    that:
      - ([tutti_started_in, tutti_console_cert_file] | path_join) is file
      - ([tutti_started_in, tutti_console_key_file] | path_join) is file
    fail_msg: tutti_console_url requires tutti_console_cert_file and tutti_console_key_file, on this machine. Nothing was changed.
    quiet: true
  when: tutti_console_url | length > 0

- name: Inspect all servers
  ansible.builtin.include_tasks: inspect.yml

- name: Check for data on servers outside this run
  ansible.builtin.stat:
    path: "{{ tutti_data }}"
  delegate_to: "{{ item }}"
  loop: "{{ groups['tutti_servers'] | difference(ansible_play_hosts_all) }}"
  register: tutti_others
  ignore_unreachable: true
  ignore_errors: true # as in inspect.yml
  run_once: true

# A certificate without data on any server indicates an interrupted bootstrap, which resumes on that server.
- name: Record the results
  ansible.builtin.set_fact:
    tutti_with_data: "{{ tutti_having_data }}"
    tutti_entry: "{{ (tutti_having_data + tutti_having_certificate + ansible_play_hosts_all) | first }}"
  vars:
    tutti_found: >-
      {{ ansible_play_hosts_all | map('extract', hostvars) | rejectattr('tutti_todo', 'contains', 'unreachable')
         | rejectattr('tutti_todo', 'contains', 'cluster') | list }}
    tutti_having_data: >-
      {{ tutti_found | rejectattr('tutti_todo', 'contains', 'data') | map(attribute='inventory_hostname') | difference(tutti_replaced)
         + (tutti_others.results | selectattr('stat', 'defined') | selectattr('stat.exists') | map(attribute='item') | list) }}
    tutti_having_certificate: >-
      {{ tutti_found | rejectattr('tutti_todo', 'contains', 'certificate') | map(attribute='inventory_hostname') | difference(tutti_replaced) }}
  run_once: true
