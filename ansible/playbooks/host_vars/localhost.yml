---
# The control machine does not need root. An inventory-wide `ansible_become: true` would override a task's `become:
# false`, so root would own the administrator's credentials, or sudo would prompt for a password.
ansible_become: false
