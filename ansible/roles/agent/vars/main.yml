---
tutti_service: tuttid-agent
tutti_options_file: agent.conf
tutti_certificate: /var/lib/tutti-agent/{{ inventory_hostname }}.crt
# A certificate older than a day has expired, because the node was offline for that long.
tutti_has_certificate: '[ -n "$(find {{ tutti_certificate }} -mmin -1440 2>/dev/null)" ]'
tutti_data: "{{ tutti_certificate }}"
tutti_files:
  agent.conf: "{{ lookup('ansible.builtin.template', 'agent.conf.j2') }}"
