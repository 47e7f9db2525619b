---
# The unit removes this file after the first start, so that a replaced disk cannot bootstrap a second cluster.
# It is written first, because it distinguishes an interrupted bootstrap from lost data (inspect.yml).
- name: Enable bootstrap for the first start
  ansible.builtin.copy:
    content: "TUTTI_BEGIN=--bootstrap={{ inventory_hostname }}={{ tutti_peer }}\n"
    dest: /run/tutti/begin
    mode: "0644"

- name: Create the CA, the encryption key and the first certificate
  ansible.builtin.shell:
    cmd: |
      set -e
      install -d -o tutti -g tutti -m 0700 /var/lib/tutti {{ tutti_pki }}
      [ -e {{ tutti_pki }}/ca.key ] ||
        runuser -u tutti -- tuttictl pki init --dir {{ tutti_pki }} --cluster {{ tutti_cluster | quote }}
      runuser -u tutti -- tuttictl pki issue --dir {{ tutti_pki }} server {{ inventory_hostname | quote }} \
        --hosts {{ tutti_ip | quote }},localhost
    creates: "{{ tutti_pki }}/{{ inventory_hostname }}.crt"
