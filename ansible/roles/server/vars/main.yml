---
tutti_service: tuttid-server
tutti_options_file: server.conf
tutti_certificate: "{{ tutti_pki }}/{{ inventory_hostname }}.crt"
tutti_has_certificate: "[ -e {{ tutti_certificate }} ]" # the server renews it, even if expired
tutti_data: /var/lib/tutti/server/member
# The files in /etc/tutti, by name.
tutti_files: "{{ tutti_server_files | combine(tutti_console_files) }}"
tutti_server_files:
  server.conf: "{{ lookup('ansible.builtin.template', 'server.conf.j2') }}"
  node.kubeconfig: "{{ lookup('ansible.builtin.template', 'node.kubeconfig.j2') }}"
tutti_console_files: >-
  {{ {'console.crt': lookup('ansible.builtin.file', [tutti_started_in, tutti_console_cert_file] | path_join, rstrip=false),
      'console.key': lookup('ansible.builtin.file', [tutti_started_in, tutti_console_key_file] | path_join, rstrip=false)}
     if tutti_console_url else {} }}
