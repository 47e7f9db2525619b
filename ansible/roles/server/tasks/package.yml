---
# Installs the package without starting or restarting services.
- name: Copy the package
  ansible.builtin.copy:
    src: "{{ tutti_package_file }}"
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
