---
# Runs tuttictl with `tutti_args` as the administrator on a running server.
- name: Get the administrator's credentials
  ansible.builtin.include_tasks: credentials.yml
  when: not tutti_admin_valid | bool

- name: "Run tuttictl {{ tutti_args | join(' ') }}"
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', tutti_as_admin, 'tuttictl'] + tutti_args }}"
    stdin: "{{ lookup('ansible.builtin.file', tutti_admin_file) }}"
  delegate_to: "{{ tutti_entry }}"
  register: tutti_answer
  changed_when: true
  failed_when: false
  no_log: true

- name: Check the exit code
  ansible.builtin.assert:
    that: tutti_answer.rc in tutti_ok_codes | default([0])
    fail_msg: "{{ tutti_answer.stderr | default('no response') }}"
    quiet: true
