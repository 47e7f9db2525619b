---
# Converges one server from any state. `tutti_todo` lists the pending work (inspect.yml).
- name: Install the package
  ansible.builtin.include_tasks: package.yml
  when: "'package' in tutti_todo"

- name: Install the tools that verify and unpack Terraform providers
  ansible.builtin.shell: # noqa command-instead-of-module
    cmd: |
      apt-get -q update
      apt-get -o DPkg::Lock::Timeout=300 satisfy --yes --no-install-recommends 'gpgv, libzip4 | libzip5'
    creates: /usr/lib/*/libzip.so.*
  environment:
    DEBIAN_FRONTEND: noninteractive
  when: (tutti_provider_allow + tutti_provider_mirrors) | length > 0

- name: Install the tools that fetch Git repositories
  ansible.builtin.shell: # noqa command-instead-of-module
    cmd: |
      apt-get -q update
      apt-get -o DPkg::Lock::Timeout=300 install --yes --no-install-recommends ca-certificates git openssh-client
    creates: /usr/bin/git
  environment:
    DEBIAN_FRONTEND: noninteractive
  when: "'egress' in tutti_server_options"

- name: Discard the data of a replaced server
  ansible.builtin.include_tasks: replace.yml
  when: inventory_hostname in tutti_replaced

- name: Bootstrap the cluster
  ansible.builtin.include_tasks: bootstrap.yml
  when:
    - tutti_with_data | length == 0
    - inventory_hostname == tutti_entry
    - not ansible_check_mode

- name: Join the cluster
  ansible.builtin.include_tasks: join.yml
  when:
    - inventory_hostname not in tutti_with_data
    - inventory_hostname != tutti_entry
    - not ansible_check_mode

- name: Write the configuration
  ansible.builtin.include_tasks: files.yml
  when: not ansible_check_mode or 'certificate' not in tutti_todo

- name: Run the service
  ansible.builtin.include_tasks: run.yml
  when: not ansible_check_mode
