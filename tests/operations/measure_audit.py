"""Measures `audit verify` and `audit replay` on a million decisions under four laws.

python3 tests/operations/measure_audit.py PROGRAM [DECISIONS]
"""

import json
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from urllib.request import Request, urlopen

from harness import start_dev

PORT, BATCH = 18080, 1000
RULE = '\n[[rules]]\nbelow = {}\nat_most = "editorial"\ncite = "A measurement"\nstatus = "firm"\n'


def run(program, folder, line):
    return subprocess.check_output([program, *line.split()], cwd=folder, text=True)


def tighten_law(program, folder, pack, below):
    pack = re.sub(r"(?m)^version = (\d+)", lambda old: f"version = {int(old[1]) + 1}", pack)
    pack += RULE.format(below)
    Path(folder, "pack.toml").write_text(pack)
    draft = json.loads(run(program, folder, "policy draft pack.toml --json --as ada"))["id"]
    for step in ["submit --as ada", "approve --yes --as ben", "activate --as ada"]:
        run(program, folder, f"policy {step} {draft}")
    return pack


def ask_batch(key):
    ages = ["12", "14", "15", "16-17", "18+"]
    user = {"home": "DE", "request": {"limit": 1}}
    requests = [{**user, "user": f"u{n}", "age_band": ages[n % 5]} for n in range(BATCH)]
    body = json.dumps({"requests": requests}).encode()
    url = f"http://127.0.0.1:{PORT}/v1/recommendations/batch"
    with urlopen(Request(url, body, {"authorization": f"Bearer {key}"})) as answer:
        assert all("decision" in own for own in json.load(answer)["answers"])


def measure(program, folder, decisions):
    key = run(program, folder, "key create mail --quota 100000").strip()
    pack = Path(folder, ".bailiwick/policies/EU-DE.toml").read_text()
    for below in [None, 13, 15, 16]:
        pack = tighten_law(program, folder, pack, below) if below else pack
        for _ in range(decisions // BATCH // 4):
            ask_batch(key)
    for check in ["verify", "replay"]:
        began = time.monotonic()
        domains = json.loads(run(program, folder, f"audit {check} --json"))["domains"]
        records = sum(int(domain["records"]) for domain in domains)
        print(f"{check}: {records} records in {time.monotonic() - began:.1f} s")


def main(program, decisions=1_000_000):
    program = Path(program).resolve()
    flags = ["--data", "posters", "--base-port", str(PORT)]
    with tempfile.TemporaryDirectory() as folder:
        dev = start_dev(Path(folder) / "dev.log", *flags, launch=[program], cwd=folder)
        try:
            measure(program, folder, int(decisions))
        finally:
            dev.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
