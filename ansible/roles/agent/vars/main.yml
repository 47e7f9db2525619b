---
tutti_service: tuttid-agent
tutti_options_file: agent.conf
tutti_certificate: /var/lib/tutti-agent/{{ inventory_hostname }}.crt
# A certificate older than a day has expired, because the node was offline for that long.
tutti_has_certificate: '[ -n "$(find {{ tutti_certificate }} -mmin -1440 2>/dev/null)" ]'
tutti_data: "{{ tutti_certificate }}"
tutti_files:
  agent.conf: "{{ lookup('ansible.builtin.template', 'agent.conf.j2') }}"
# Defines a shell function that reads the Node's Ready condition with the agent's credentials, into $status, $heartbeat
# and $message.
tutti_read_ready: |
  d=$(mktemp -d -p /dev/shm) || exit 1
  trap 'rm -rf "$d"' EXIT
  # The inventory may name the wrong servers, so the check uses those of the installed configuration.
  servers=$(sed -n 's/^server = //p' /etc/tutti/agent.conf | tail -n 1 | sed 's/,/ -s /g')
  tuttictl kubeconfig -s $servers --ca {{ tutti_certificate | dirname }}/ca.crt \
    --cert {{ tutti_certificate }} --key {{ tutti_certificate | splitext | first }}.key -o "$d/kubeconfig" >/dev/null
  read_ready() {
    ready='.status.conditions[?(@.type=="Ready")]'
    tuttictl --kubeconfig "$d/kubeconfig" --request-timeout 10 get node {{ inventory_hostname | quote }} \
      -o "jsonpath={$ready.status} {$ready.lastHeartbeatTime} {$ready.message}" >"$d/ready" 2>"$d/error"
    read -r status heartbeat message <"$d/ready"
    message=${message:-$(cat "$d/error")}
  }
