"""One node and one router of the domain `us` on this machine, for measurements."""

import http.client
import json
import re
import subprocess
import time
from pathlib import Path

import psutil

from harness import LATE_STATUSES, PROGRAM, Login, Process, call, check_status, eventually


def read_cpu(processes):
    tasks = [task for process in processes for task in Path(f"/proc/{process.pid}/task").iterdir()]
    return {task: int((task / "schedstat").read_text().split()[0]) for task in tasks}


def count_cpu_ms(processes, before):
    return sum(now - before.get(task, 0) for task, now in read_cpu(processes).items()) / 1e6


class OneNode:
    def __init__(self, folder, stack, port=17000):
        self.folder, self.port, self.router_port = folder, port, port + 1080
        is_new = not folder.exists()
        folder.mkdir(parents=True, exist_ok=True)
        self.login, self.running = Login(folder), {}
        stack.callback(lambda: [process.stop() for process in self.running.values()])
        if is_new:
            options = self.login.init_options()
            self.operate("init", "--cluster", "shop", *options[:-1], f"{options[-1]},import")
        self.start("node", port)
        self.start("router", self.router_port, "--location", "US-CA")
        self.connection = http.client.HTTPConnection("127.0.0.1", self.router_port)

    @property
    def processes(self):
        return [psutil.Process(process.child.pid) for process in self.running.values()]

    def operate(self, *words):
        command = [PROGRAM, "cluster", *map(str, words), "--domain", "us"]
        return subprocess.check_output(command, cwd=self.folder, text=True).strip()

    def start(self, role, port, *words, name=None):
        name = name or role
        home = self.folder / name
        command = [PROGRAM, role, "--config", home / "etc" / f"{role}.toml"]
        if not home.exists():
            words = ["--region", "us-west", "--host", "127.0.0.1", "--role", role, *words]
            words += ["--port", port]
            line = eventually(lambda: self.operate("invite", *words))
            command = [PROGRAM, "join", line, "--dir", home / "etc", "--data-dir", home / "data"]
        self.running[name] = Process(command, self.folder / f"{name}.log")
        admin = port + (200 if role == "node" else 1000)
        eventually(lambda: call(f"http://127.0.0.1:{admin}/readyz")[0] == 200, 600)

    def send(self, method, path, body, token):
        """Repeats a request while the cluster is busy."""
        while True:
            connection = http.client.HTTPConnection("127.0.0.1", self.router_port)
            connection.request(method, path, body, {"authorization": f"Bearer {token}"})
            answer = connection.getresponse()
            if answer.status not in LATE_STATUSES:
                text = answer.read()
                check_status(answer.status, [200], text)
                return json.loads(text)
            time.sleep(int(answer.headers.get("retry-after", 1)))

    def send_lines(self, method, lines):
        token = self.login.mint("shop", "items:write", "US-CA")
        for first in range(0, len(lines), 10_000):
            body = "\n".join(map(json.dumps, lines[first : first + 10_000]))
            assert self.send(method, "/v1/items", body, token)["errors"] == []

    def read_metric(self, name):
        text = call(f"http://127.0.0.1:{self.port + 200}/metrics")[1]
        return sum(map(int, re.findall(rf"^\w*{name}\S* (\d+)$", text, re.MULTILINE)))
