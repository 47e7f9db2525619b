---
# Installs the package without starting or restarting services.
- name: Read the architecture of the host
  ansible.builtin.command: dpkg --print-architecture
  register: tutti_architecture
  changed_when: false
  check_mode: false

- name: Select the package for the architecture
  ansible.builtin.set_fact:
    tutti_candidates: >-
      {{ tutti_package_files | reject('search', '_(?!' ~ tutti_architecture.stdout ~ ')(amd64|arm64)[.]deb$') | list }}

- name: Require exactly one package for the architecture
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} needs one package for {{ tutti_architecture.stdout }}, but {{ tutti_package }} has
      {{ tutti_candidates | length }}. Set tutti_package to the directory that ./dev release writes.
  when: tutti_candidates | length != 1

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ tutti_candidates | first }}"
    dest: "{{ tutti_deb }}"
    mode: "0644"

- name: Install the package
  # The apt module would need python3-apt. The fallback handles missing or stale package lists and an installation
  # interrupted by a power failure.
  ansible.builtin.shell: # noqa command-instead-of-module
    cmd: |
      install() {
        apt-get -o DPkg::Lock::Timeout=300 install --yes --no-install-recommends --allow-downgrades --reinstall \
          {{ tutti_deb }}
      }
      install || { dpkg --configure -a; apt-get -q update; install; }
  environment:
    DEBIAN_FRONTEND: noninteractive
  changed_when: true

- name: Record that the package is installed
  ansible.builtin.set_fact:
    tutti_todo: "{{ tutti_todo | default([]) | difference(['package']) }}"
