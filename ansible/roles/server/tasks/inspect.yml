---
# Determines the pending work on a server or agent with one command. Entries of tutti_todo:
#   package      tutti_package is not the installed package
#   certificate  the host has no valid certificate
#   data         the host is not a member yet
#   lost         the host has no data, but has a certificate or configuration, and no bootstrap is in progress
#   FILE         /etc/tutti/FILE differs from the inventory
#   start        the service is stopped or disabled
#   restart      the service runs outdated executables or options; a change to `join` alone needs no restart
#   ready        the node was Ready before an update, and has not been confirmed Ready since
#   api-listen = …, peer-listen = …
#                the current address, if the inventory specifies another (preflight.yml)
#   unreachable  the host cannot be reached
#   address, name, cluster, disk: tutti_blockers (playbooks/group_vars/all.yml)
- name: Check that hosts cannot set variables
  ansible.builtin.assert:
    that: not lookup('ansible.builtin.config', 'INJECT_FACTS_AS_VARS')
    fail_msg: >-
      Ansible is configured to inject facts as variables, so a compromised node could choose the commands that run on the servers.
      Run ansible-playbook in the collection's directory, or set ANSIBLE_INJECT_FACT_VARS=false. Nothing was changed.
    quiet: true
  run_once: true

- name: Inspect the host
  ansible.builtin.shell:
    cmd: |
      sum() { sha1sum | cut -d ' ' -f 1; }
      case " $(hostname -I) 127.0.0.1 ::1 " in *" {{ tutti_ip }} "*) ;; *) echo address ;; esac
      {{ tutti_identity_checks }}
      own={{ tutti_options_file | splitext | first }}
      check_name $own
      for role in server agent; do
        if [ $role = $own ] || [ -e /etc/tutti/$role.conf ]; then check_cluster $role; fi
      done
      df -Pk /usr /var/lib | awk 'NR > 1 && $4 < 524288 { print "disk" }'
      [ "$(dpkg-query -W -f '${db:Status-Status}' tutti 2>/dev/null)" = installed ] &&
        [ -e {{ tutti_deb }} ] && sum <{{ tutti_deb }} | grep -qx -e {{ tutti_deb_sums | join(' -e ') }} &&
        dpkg-deb --ctrl-tarfile {{ tutti_deb }} | tar -xO ./md5sums | cmp -s - /var/lib/dpkg/info/tutti.md5sums ||
        echo package
      {{ tutti_has_certificate }} || echo certificate
      [ -e {{ tutti_data }} ] || echo data
      if [ -e {{ tutti_certificate }} ] || [ -e /etc/tutti/{{ tutti_options_file }} ]; then
        [ -e {{ tutti_data }} ] || [ -e /run/tutti/begin ] || echo lost
      fi
      {% for name, text in tutti_files.items() %}
      [ -e /etc/tutti/{{ name }} ] && [ "$(sum </etc/tutti/{{ name }})" = {{ text | hash('sha1') }} ] || echo {{ name }}
      {% endfor %}
      now={{ tutti_running }}
      [ -e "$now" ] || now=/etc/tutti/{{ tutti_options_file }}
      sed -n '/^\(api\|peer\)-listen = /p' "$now" 2>/dev/null | grep -vxF -e {{ tutti_files[tutti_options_file] | quote }}
      systemctl is-active --quiet {{ tutti_service }} && systemctl is-enabled --quiet {{ tutti_service }} || echo start
      [ $own = agent ] && [ -e {{ tutti_update_marker }} ] && echo ready
      pid=$(systemctl show -p MainPID --value {{ tutti_service }})
      [ "$pid" = 0 ] || {
        grep -q '/usr/\(bin/tutti[a-z-]*\|lib/tutti/.*\) (deleted)' "/proc/$pid/maps" && echo restart
        [ "$(grep -v '^join ' {{ tutti_running }} | sum)" = {{ tutti_desired | hash('sha1') }} ] || echo restart
      }
      :
  vars:
    tutti_running: /run/{{ tutti_service | replace('tuttid', 'tutti') }}/{{ tutti_options_file }}
    tutti_desired: "{{ tutti_files[tutti_options_file] | regex_replace('(?m)^join .*\\n', '') }}"
  register: tutti_inspection
  changed_when: false
  check_mode: false
  ignore_unreachable: true
  ignore_errors: true # otherwise any_errors_fatal would count an ignored host

- name: Record the pending work
  ansible.builtin.set_fact:
    tutti_todo: "{{ (tutti_inspection.stdout_lines | default(['unreachable'])) | unique }}"
