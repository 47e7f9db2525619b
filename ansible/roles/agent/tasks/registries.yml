---
# Writes containerd's registry configuration. containerd reads hosts.toml for each pull, so only the first change of
# config.toml needs a restart, which leaves containers running.
- name: Find the registries that were configured earlier
  ansible.builtin.find:
    paths: "{{ tutti_containerd_directory }}/certs.d"
    patterns: hosts.toml
    contains: "# Managed by tutti"
    recurse: true
  register: tutti_found_registries

- name: Remove the registries that are no longer listed
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ tutti_found_registries.files | map(attribute='path') | map('dirname') | list }}"
  when: item | basename not in tutti_registries

- name: Configure the listed registries
  when: tutti_registries | length > 0
  block:
    - name: Create a directory for each registry
      ansible.builtin.file:
        path: "{{ tutti_containerd_directory }}/certs.d/{{ item }}"
        state: directory
        mode: "0755"
      loop: "{{ tutti_registries | list }}"

    - name: Install the private CAs
      ansible.builtin.copy:
        src: "{{ tutti_registries[item].ca }}"
        dest: "{{ tutti_containerd_directory }}/certs.d/{{ item }}/ca.crt"
        mode: "0644"
      loop: "{{ tutti_registries | list }}"
      when: "'ca' in tutti_registries[item]"

    - name: Write the mirrors
      ansible.builtin.template:
        src: hosts.toml.j2
        dest: "{{ tutti_containerd_directory }}/certs.d/{{ item }}/hosts.toml"
        mode: "0644"
      loop: "{{ tutti_registries | list }}"

    - name: Check whether containerd reads the directory
      ansible.builtin.command:
        argv: [grep, -qsE, "^\\s*config_path *=.*{{ tutti_containerd_directory }}/certs.d", "{{ tutti_containerd_directory }}/config.toml"]
      register: tutti_reads_registries
      changed_when: false
      failed_when: false
      check_mode: false

    - name: Create containerd's configuration if it has none
      ansible.builtin.copy:
        content: "version = 2\n"
        dest: "{{ tutti_containerd_directory }}/config.toml"
        mode: "0644"
        force: false

    - name: Make containerd read the directory
      ansible.builtin.blockinfile:
        path: "{{ tutti_containerd_directory }}/config.toml"
        marker: "# {mark} tutti"
        create: true
        mode: "0644"
        block: |
          [plugins."io.containerd.grpc.v1.cri".registry]
            config_path = "{{ tutti_containerd_directory }}/certs.d"
        validate: containerd --config %s config dump
      register: tutti_containerd_configuration
      when: tutti_reads_registries.rc != 0

    - name: Restart containerd # noqa no-handler
      ansible.builtin.systemd:
        name: containerd
        state: restarted
      when: tutti_containerd_configuration is changed and not ansible_check_mode
