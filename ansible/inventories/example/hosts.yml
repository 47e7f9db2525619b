# Three servers, which tolerate one failure, and two optional nodes that run pods. Host names are immutable: give a new
# machine a new name, or reuse one with -e tutti_replace=NAME.
tutti_servers:
  hosts:
    s1: {ansible_host: 192.0.2.1}
    s2: {ansible_host: 192.0.2.2}
    s3: {ansible_host: 192.0.2.3}
tutti_agents:
  hosts:
    n1: {ansible_host: 192.0.2.11}
    n2: {ansible_host: 192.0.2.12}
