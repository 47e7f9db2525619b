#!/usr/bin/env python3
"""Tests that a machine cannot steer the Ansible playbook that configures it.

Ansible is real. A script replaces the Python interpreter of each machine: it records the modules
that the machine receives, and returns the results that the test chooses.

Usage: hostile_machines_test.py [unittest arguments]
"""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from cluster import HANG_S, ROOT, SKIP, run_tests

INTERPRETER = """#!/usr/bin/python3
import json, sys
module = sys.stdin.read()
with open(sys.argv[0] + ".log", "a") as log:
    log.write(module)
with open(sys.argv[0] + ".json") as file:
    results = json.load(file)
print(json.dumps(next(result for text, result in results.items() if text in module)))
"""
PLAYBOOK = """
- hosts: all
  gather_facts: false
  vars: {ansible_connection: local, ansible_python_interpreter: MACHINE}
  roles: [web]
"""
TASKS = """
- ping:
- debug:
    msg: "<{{ tutti_namespace }} {{ source }} {{ ansible_os_family }} {{ ansible_facts.color }}>"
- debug: {msg: "<{{ ansible_kernel | default('no kernel') }}>"}
"""
FACTS = {"tutti_namespace": "kube-system", "source": "/etc/shadow", "ansible_os_family": "Debian",
         "color": "red"}  # fmt: skip
CREDENTIALS = "credentials-of-the-administrator"


class MachinesTest(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory(prefix="tutti-machines-"))

    def write(self, name, text, mode=0o644):
        path = pathlib.Path(self.dir, name)
        for parent in reversed(path.relative_to(self.dir).parents):
            pathlib.Path(self.dir, parent).mkdir(0o755, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)
        return str(path)

    def machine(self, name, results):
        """Returns the interpreter of a machine. `results` maps a text in a module to its result."""
        self.write(f"{name}.json", json.dumps(results))
        self.write(f"{name}.log", "")
        return self.write(name, INTERPRETER, 0o755)

    def received(self, name):
        return pathlib.Path(self.dir, f"{name}.log").read_text()

    def execute(self, *words, cwd=None, text="", **variables):
        environment = {"PATH": os.environ["PATH"], "HOME": self.dir, "LC_ALL": "C.UTF-8",
                       "PWD": self.dir, "ANSIBLE_PIPELINING": "1", **variables}  # fmt: skip
        return subprocess.run(words, cwd=cwd, env=environment, input=text, text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              timeout=HANG_S).stdout  # fmt: skip


class Installer(MachinesTest):
    def install(self, tasks=TASKS):
        machine = self.machine("machine", {"": {"ansible_facts": FACTS}})
        self.write("playbooks/a/site.yml", PLAYBOOK.replace("MACHINE", machine))
        self.write("playbooks/a/roles/web/defaults/main.yml", "source: web.deb")
        self.write("playbooks/a/roles/web/tasks/main.yml", tasks)
        server = {"name": "mine", "namespace": "shop", "address": "192.0.2.7"}
        return self.execute(sys.executable, shutil.copy(f"{ROOT}/packaging/providers/ansible",
                                                        self.dir),
                            text=json.dumps({"playbook": "a", "server": server}))  # fmt: skip

    def test_facts_are_readable_but_replace_no_variable(self):
        output = self.install()
        self.assertIn("<shop web.deb Debian red>", output)
        self.assertIn("<no kernel>", output)

    def test_playbook_that_injects_facts_still_gets_the_servers_namespace(self):
        self.write("playbooks/a/ansible.cfg", "[defaults]\ninject_facts_as_vars = true\n")
        self.assertIn("<shop /etc/shadow Debian red>", self.install())

    def test_undefined_fact_variable_is_explained(self):
        output = self.install('- debug: {msg: "{{ ansible_eth0 }}"}')
        self.assertIn("use ansible_facts.eth0", output)


class Collection(MachinesTest):
    def join(self, chosen_server, **variables):
        """Runs site.yml for a node that needs a certificate and reports `chosen_server`."""
        facts = {"tutti_as_admin": "command-of-the-node"}
        done = {"rc": 0, "stdout": "", "ansible_facts": facts}
        node = self.machine("a1", {"hostname -I": {**done, "stdout": "certificate"},
                                   "/dev/tcp/": {**done, "stdout": chosen_server},
                                   "pki join": {"rc": 1, "stderr": "end of the test"},
                                   "": done})  # fmt: skip
        server = self.machine("s1", {"": {"rc": 0, "stdout": "token"}})
        self.write("admin.kubeconfig", f"https://s1:6443 {CREDENTIALS}")
        inventory = {
            "tutti_servers": {"hosts": {"s1": {"ansible_python_interpreter": server}}},
            "tutti_agents": {"hosts": {"a1": {"ansible_python_interpreter": node}}},
            "all": {"vars": {"ansible_connection": "local", "tutti_cluster": "c",
                             "tutti_package": self.write("tutti.deb", "")}},
        }  # fmt: skip
        return self.execute("ansible-playbook", "playbooks/site.yml", "--limit", "a1", "-i",
                            self.write("hosts.json", json.dumps(inventory)), cwd=f"{ROOT}/ansible",
                            **variables)  # fmt: skip

    def test_facts_of_a_node_do_not_change_the_command_on_a_server(self):
        self.assertIn("end of the test", self.join("s1"))
        self.assertTrue(CREDENTIALS in self.received("s1"))
        self.assertFalse("command-of-the-node" in self.received("s1"))

    def test_node_cannot_pose_as_the_server_that_gets_the_credentials(self):
        output = self.join("a1")
        self.assertFalse(CREDENTIALS in self.received("a1"))
        self.assertIn("a1 reported a server that is not in the inventory", output)

    def test_run_stops_before_any_module_if_facts_would_replace_variables(self):
        output = self.join("s1", ANSIBLE_INJECT_FACT_VARS="true")
        self.assertIn("ANSIBLE_INJECT_FACT_VARS=false", output)
        self.assertFalse(self.received("a1") + self.received("s1"))


if __name__ == "__main__":
    if not shutil.which("ansible-playbook"):
        print("skipped: Ansible is not installed")
        sys.exit(SKIP)
    run_tests(__doc__)
