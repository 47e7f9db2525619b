"""Tests logs and the terminal with real containers."""
import glob
import sys

from browser import ENTER, MARKUP, SHIFT, TAB, ConsoleTest, full, main, wait_for
from cluster import HANG_S, SKIP
from nodes import Nodes, skip_reason

IMAGE = "tutti.local/sys:busybox"
SCREEN = "return document.querySelector('iframe').contentDocument.querySelector('.xterm-rows')"


def pod_spec(script):
    return {"hostNetwork": True, "terminationGracePeriodSeconds": 0, "containers": [
        {"name": "main", "image": IMAGE, "imagePullPolicy": "Never",
         "command": ["/bin/sh", "-c", script]}]}  # fmt: skip


class PodsTest(ConsoleTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.enterClassContext(Nodes(cls.cluster, 1))
        script = ("for i in $(seq 300); do echo GET /orders/$i 200; done;"
                  f"printf '\\033[31mé€\\033[0m %s\\n' '{MARKUP}'; exec sleep 3600")  # fmt: skip
        labels = {"app": "web"}
        cls.apply({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
                   "spec": {"replicas": 2, "selector": {"matchLabels": labels}, "template": {
                       "metadata": {"labels": labels}, "spec": pod_spec(script)}}})  # fmt: skip
        cls.cluster.ctl("rollout", "status", "deployment/web", f"--timeout={HANG_S}s")
        cls.pod = cls.cluster.ctl("get", "pods", "-o", "name").split()[0].removeprefix("pod/")

    def wait_screen(self, text):
        self.browser.wait(text, lambda: text in " ".join(
            (self.browser.js(f"{SCREEN}?.innerText") or "").split()))  # fmt: skip

    def run_command(self, command):
        self.browser.press(*command, ENTER)

    def test_logs_are_merged_followed_searched_and_downloaded(self):
        b = self.browser
        b.go("/objects/apps/v1/deployments/default/web/logs")
        b.wait_text("602 lines from 2 containers")
        self.assertIn(f"main é€ {MARKUP}", b.text(".logs"))
        self.assertLess(b.count(".logs > div > div"), 100)
        self.cluster.ctl("exec", self.pod, "--", "sh", "-c", "echo later > /proc/1/fd/1")
        b.wait_text("later", ".logs")
        b.check_page("logs")
        b.fill("Search", "ORDERS/17 ")
        b.wait_text("2 lines from")
        b.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=b.dir)
        b.click("Download")
        (path,) = wait_for("the download", lambda: glob.glob(f"{b.dir}/web.log"))
        with open(path, encoding="utf-8") as handle:
            self.assertIn(f"{self.pod}/main GET /orders/17 200\n", handle.read())

    def test_the_terminal_runs_a_shell_that_resizes(self):
        b = self.browser
        b.go(f"/objects/core/v1/pods/default/{self.pod}/terminal")
        b.activate("Start shell")
        self.wait_screen("#")
        self.run_command("ls /")
        self.wait_screen("proc")
        b.check_page("terminal")
        rows = b.js(f"{SCREEN}.children.length")
        b.resize(1200, 700)
        b.wait("fewer rows", lambda: b.js(f"{SCREEN}.children.length") < rows)
        rows = b.js(f"{SCREEN}.children.length")
        self.run_command("stty size")
        self.wait_screen(f"stty size {rows} ")
        self.run_command("exit")
        b.wait_text("The shell has exited")
        b.press(SHIFT + TAB)
        self.assertNotEqual(b.js("return document.activeElement.tagName"), "IFRAME")

    @full
    def test_the_previous_container_has_its_own_log(self):
        b = self.browser
        spec = pod_spec("[ -e /s/ran ] && echo second && exec sleep 3600; >/s/ran; echo first")
        spec["volumes"] = [{"name": "state", "emptyDir": {}}]
        spec["containers"][0]["volumeMounts"] = [{"name": "state", "mountPath": "/s"}]
        self.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "again"}, "spec": spec})
        b.go("/objects/core/v1/pods/default/again/logs")
        b.wait_text("second", ".logs")
        b.click("Previous container")
        b.wait_gone("second", ".logs")
        b.wait_text("first", ".logs")
        b.click("Overview")
        b.wait_text("Restarts")
        b.check_page("pod")

    @full
    def test_a_viewer_reads_logs_but_has_no_shell(self):
        b = self.browser
        self.add_user("vera", "view", "default")
        self.sign_in("vera")
        b.go(f"/objects/core/v1/pods/default/{self.pod}/logs")
        b.wait_text("/orders/300", ".logs")
        b.click("Terminal")
        b.wait_js("return arguments[0].dataset.reason?.includes('create pods/exec')",
                  b.control("Start shell"))  # fmt: skip


if __name__ == "__main__":
    if reason := skip_reason():
        print(f"skipped: {reason}", flush=True)
        sys.exit(SKIP)
    main(__doc__)
