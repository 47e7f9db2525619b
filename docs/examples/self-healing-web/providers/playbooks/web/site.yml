# A web page and its server. variables.yml lists the variables that objects can set.
- hosts: all
  gather_facts: false
  tasks:
    - name: page
      copy:
        content: "{{ greeting }}\n"
        dest: /srv/index.html
    - name: service
      command: >-
        start-stop-daemon --start --oknodo --background --make-pidfile --pidfile /run/web.pid
        --exec /usr/bin/python3 -- -m http.server 8080 -d /srv
