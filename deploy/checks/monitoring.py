"""Checks that alerts, their tests, the runbook and the dashboard agree. Needs promtool."""

import json
import re
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import yaml

DEPLOY = Path(__file__).resolve().parent.parent
MONITORING = DEPLOY / "monitoring"


def load_rules() -> list[dict[str, Any]]:
    groups = yaml.safe_load((MONITORING / "alerts.yml").read_text())["groups"]
    return [rule for group in groups for rule in group["rules"]]


def load_dashboard_queries() -> list[str]:
    panels = json.loads((MONITORING / "dashboard.json").read_text())["panels"]
    return [target["expr"] for panel in panels for target in panel.get("targets", [])]


def collect_used_metrics() -> set[str]:
    """Returns the metrics that alerts, dashboard and runbook name."""
    texts = [rule["expr"] for rule in load_rules()] + load_dashboard_queries()
    texts.append((DEPLOY.parent / "docs/runbook.md").read_text())
    return set(re.findall(r"\bbailiwick_\w+", " ".join(texts)))


def main() -> None:
    alerts = [rule for rule in load_rules() if "alert" in rule]
    names = {alert["alert"] for alert in alerts}
    runbook = (DEPLOY.parent / "docs/runbook.md").read_text()
    entries = set(re.findall(r"^### (\w+)$", runbook, re.MULTILINE))
    assert names == entries, f"alerts and runbook differ in {names ^ entries}"
    tests = yaml.safe_load((MONITORING / "alerts.test.yml").read_text())["tests"]
    untested = names - {test["name"] for test in tests}
    assert not untested, f"alerts.test.yml lacks {untested}"
    for alert in alerts:
        link = f"docs/runbook.md#{alert['alert'].lower()}"
        assert alert["annotations"]["runbook"] == link, f"{alert['alert']} must link to {link}"

    # promtool parses only rule files, so each query of the dashboard becomes a rule.
    rules = [
        {"record": f"query_{number}", "expr": query.replace("$__rate_interval", "5m")}
        for number, query in enumerate(load_dashboard_queries())
    ]
    with tempfile.NamedTemporaryFile("w") as file:
        yaml.safe_dump({"groups": [{"name": "dashboard", "rules": rules}]}, file)
        file.flush()
        for arguments in (
            ["check", "rules", file.name],
            ["check", "config", "prometheus.yml"],
            ["test", "rules", "alerts.test.yml"],
        ):
            command = ["promtool", *arguments]
            subprocess.run(command, cwd=MONITORING, check=True, stdout=subprocess.DEVNULL)
    print(f"{len(names)} alerts pass their tests, and {len(rules)} dashboard queries parse")


if __name__ == "__main__":
    main()
