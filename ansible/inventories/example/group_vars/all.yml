---
ansible_user: root # or another one with `ansible_become: true`

# The cluster name is immutable: it is part of every certificate.
tutti_cluster: example
# The directory that `./dev release` writes. To upgrade, change it and run site.yml again.
tutti_package: "{{ inventory_dir }}/../dist/0.1.0"

# The rest has defaults: roles/server/defaults/main.yml, roles/agent/defaults/main.yml.
