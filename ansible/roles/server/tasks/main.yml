---
# Converges one server from any state. `tutti_todo` lists the pending work (inspect.yml).

# Any later restart would activate the files that a failed run has written (ADR 0811). Two servers never pass this check,
# and their operator restarts them with the new files. prepare_stop.yml repeats the check before the restart.
- name: Check the other servers before changing a running server
  ansible.builtin.command:
    cmd: "{{ tutti_as_self }} cluster check --without {{ inventory_hostname | quote }} --wait {{ tutti_precheck_timeout }}"
  register: tutti_precheck_result
  changed_when: false
  # Exit code 7 reports an unhealthy cluster. The following tasks may repair other failures, such as a missing kubeconfig.
  failed_when: tutti_precheck_result.rc == 7
  when:
    - tutti_precheck | bool
    - tutti_server_urls | length > 2
    - inventory_hostname in tutti_with_data
    - "'start' not in tutti_todo"
    - tutti_todo | intersect(['package', 'restart']) | length > 0
    - not ansible_check_mode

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
