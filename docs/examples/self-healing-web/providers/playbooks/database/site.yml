# A Redis that stores one string. variables.yml lists the variables that objects can set.
# The firewall controls access.
- hosts: all
  gather_facts: false
  tasks:
    - name: service
      command: >-
        start-stop-daemon --start --oknodo --pidfile /run/redis.pid --exec /usr/bin/redis-server --
        --daemonize yes --pidfile /run/redis.pid --dir /srv --protected-mode no
    - name: greeting
      command:
        argv: [redis-cli, set, greeting, "{{ greeting }}"]
      register: answer
      until: answer.stdout == "OK"
      retries: 10
      delay: 1
