---
tutti_service: tuttid-server
tutti_options_file: server.conf
tutti_certificate: "{{ tutti_pki }}/{{ inventory_hostname }}.crt"
tutti_has_certificate: "[ -e {{ tutti_certificate }} ]" # the server renews it, even if expired
tutti_data: /var/lib/tutti/server/member
# The files in /etc/tutti, by name.
tutti_files:
  server.conf: "{{ lookup('ansible.builtin.template', 'server.conf.j2') }}"
  node.kubeconfig: "{{ lookup('ansible.builtin.template', 'node.kubeconfig.j2') }}"
