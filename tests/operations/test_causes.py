"""What an operator is told in a fault: by `status`, by the alerts and in the log."""

import json
import math
import re
import shutil
import subprocess
import time
from pathlib import Path

from harness import Load, call, eventually, put_items, require
from machines import OPERATOR_ADDRESS
from test_traps import EU, OperatedCluster

RULES = Path(__file__).resolve().parents[2] / "deploy/monitoring/alerts.yml"
# The metrics that go on rising while a fault lasts.
RISING = re.compile(r"(_total|_bucket|_term|(staleness|backup_age|outbox_age)_seconds)\{")


def scrape(*instances):
    """Returns the series that the rules read."""
    series, rules = {}, RULES.read_text()
    for instance in instances:
        text = call(f"http://{instance}/metrics")[1]
        for name, labels, value in re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", text, re.MULTILINE):
            if name in rules:
                series[f'{name}{{instance="{instance}",{labels}}}'] = float(value)
    return series


class Causes(OperatedCluster):
    def assert_alerts(self, expected, before, after, down=()):
        """Checks all alerts that fire if the minute between two scrapes lasts for 70 minutes."""
        if not shutil.which("promtool"):
            print("SKIP alerts: needs promtool")
            return
        values = {f'up{{job="bailiwick-{job}"}}': "1x70" for job in ("node", "router")}
        values |= {f'up{{job="bailiwick-node",instance="{host}"}}': "0x70" for host in down}
        for name, value in after.items():
            step = max(0, value - before.get(name, 0)) if RISING.search(name) else 0
            # The disk is that of whoever runs the test.
            if "_disk_" not in name and "_log_sync_" not in name:
                values[name] = f"{value:f}+{step:f}x70"
        query = {
            "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
            "eval_time": "70m",
            "exp_samples": [
                {"labels": f'{{alertname="Bailiwick{name}"}}', "value": count}
                for name, count in expected.items()
            ],
        }
        series = [{"series": name, "values": text} for name, text in values.items()]
        test = {"interval": "1m", "input_series": series, "promql_expr_test": [query]}
        (file := self.folder / "alerts.json").write_text(
            json.dumps({"rule_files": [str(RULES)], "tests": [test]})
        )
        subprocess.run(["promtool", "test", "rules", file], check=True, stdout=subprocess.DEVNULL)

    def restart(self, host, **env):
        self.net.processes[host].stop()
        self.net.join(host, self.lines[host], **env)

    def test_1_a_missing_backup_and_one_that_has_never_worked_are_told(self):
        self.run_program(
            "cluster", "init", "--cluster", "shop", "--domain", "eu", *self.login.init_options()
        )
        self.net.join("a", self.invite("a", "eu", "--host", "a"))
        self.assertIn("has no backup", self.wait_for_status("is well"))
        self.assert_alerts({"BackupMissing": 1}, now := scrape("a:7200"), now)
        # The mock refuses each call of this bucket.
        bucket = {"AWS_ENDPOINT": f"http://{OPERATOR_ADDRESS}:8200", "AWS_REGION": "eu"}
        bucket |= {"AWS_ACCESS_KEY_ID": "shop", "AWS_SECRET_ACCESS_KEY": "wrong"}
        self.restart("a", BAILIWICK_NODE_STORAGE__BACKUP="s3://backups/eu", **bucket)
        eventually(lambda: require("http://a:7200/readyz"))
        status = self.wait_for_status("the backup fails", code=1)
        self.assertIn("AWS_", status)
        self.assertNotIn("has no backup", status)
        self.assert_alerts({"BackupFailing": 1}, now := scrape("a:7200"), now)
        self.restart("a")
        self.wait_for_status("is well")

    def test_2_each_of_two_nodes_is_ready_again_without_a_write(self):
        self.net.join("b", self.invite("b", "eu"))
        eventually(lambda: self.run_program("status").count("voters 1, learners 1, lag 0") == 14)
        for host in "ba":
            self.restart(host)
            eventually(lambda host=host: require(f"http://{host}:7200/readyz"), seconds=30)
            self.wait_for_status("is well: 2 of 2")

    def test_3_the_survivor_of_three_says_little_and_leads_to_recover(self):
        self.net.join("c", self.invite("c", "eu"))
        self.net.join("edge", self.invite("edge", "eu", "--role", "router", "--location", "EU-DE"))
        eventually(lambda: self.run_program("status").count("; voters 3") == 14)
        self.assertIn('raft_voters{group="control"} 3', call("http://c:7200/metrics")[1])
        eventually(lambda: put_items(EU, self.login.mint("shop", "items:write")))
        load = Load(EU, self.login.mint("anna"), "anna", pause=0.2)
        load.wait_for_events()
        log = self.net.processes["c"].log
        for host in "ab":
            self.net.processes[host].kill()
        scrapes = []
        for _ in range(2):
            known = len(log.read_text())
            time.sleep(60)
            lines = log.read_text()[known:].splitlines()
            print(f"\n  {len(lines)} lines in a minute", flush=True)
            self.assertLessEqual(len(lines), 60, "\n".join(lines))
            scrapes.append(scrape("c:7200", "edge:9080"))
        self.assertIn("repeats=", log.read_text())
        self.assert_alerts({"GroupWithoutLeader": 1, "ProcessDown": 2}, *scrapes, down="ab")

        status = self.run_program("status", code=1)
        print(status, flush=True)
        self.assertLessEqual(sum(len(line) // 80 + 1 for line in status.splitlines()), 24)
        (command,) = re.findall(r"`bailiwick (cluster .*?)`", status)
        self.assertEqual(command, "cluster recover --lost eu-west-1,eu-west-2")
        self.run_program(*command.split(), "--accept-loss")
        self.wait_for_status("is well: 1 of 1")
        load.finish(late_answers_max=math.inf)
