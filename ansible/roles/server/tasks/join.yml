---
# Resumes an interrupted run by skipping completed steps.
- name: Remove the bootstrap flag
  ansible.builtin.file:
    path: /run/tutti/begin
    state: absent

- name: List the members
  ansible.builtin.command:
    cmd: "{{ tutti_as_self }} cluster status -o json"
  delegate_to: "{{ tutti_entry }}"
  register: tutti_status
  changed_when: false

- name: Determine the member role
  ansible.builtin.set_fact:
    tutti_role: >-
      {{ (tutti_status.stdout | from_json).members | selectattr('name', 'eq', inventory_hostname) | map(attribute='role')
         | first | default('none') }}

- name: Fail if a voter has lost its data
  ansible.builtin.assert:
    that: tutti_role != 'voter'
    fail_msg: >-
      {{ inventory_hostname }} is a voter but has lost its data, including its votes and acknowledged entries. To remove
      it and add it again: -e tutti_replace={{ inventory_hostname }}
    quiet: true

- name: Get the server certificate
  when: "'certificate' in tutti_todo or inventory_hostname in tutti_replaced"
  block:
    - name: Create a join token
      ansible.builtin.include_tasks: admin.yml
      vars:
        tutti_args: [pki, token, server, --name, "{{ inventory_hostname }}", --with-keys]

    - name: Join with the token
      ansible.builtin.shell:
        cmd: |
          set -e
          install -d -o tutti -g tutti -m 0700 /var/lib/tutti {{ tutti_pki }}
          tuttictl pki join -s https://{{ hostvars[tutti_entry].tutti_api }} --out {{ tutti_pki }} \
            --name {{ inventory_hostname | quote }} --hosts {{ tutti_ip | quote }},localhost
          chown tutti: {{ tutti_pki }}/*
        stdin: "{{ tutti_answer.stdout }}"
      register: tutti_joined
      changed_when: true
      failed_when: false
      no_log: true

    - name: Check that the join succeeded
      ansible.builtin.assert:
        that: tutti_joined.rc == 0
        fail_msg: "{{ tutti_joined.stderr | default('no response') }}"
        quiet: true

- name: Add the server as a non-voter
  ansible.builtin.include_tasks: admin.yml
  vars:
    tutti_args: [cluster, add, "{{ inventory_hostname }}", --peer-address, "{{ tutti_peer }}"]
  when: tutti_role == 'none'
