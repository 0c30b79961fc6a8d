"""Machines with names: a network namespace each, on one bridge, and a hosts file as their DNS."""

import base64
import json
import shutil
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import PROGRAM, Process

OPERATOR_ADDRESS = "10.77.0.1"


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


class Network:
    def __init__(self, folder):
        self.folder, self.names, self.count, self.processes = folder, {}, 1, {}
        self.hosts = folder / "hosts"
        self.publish()
        (folder / "nsswitch").write_text("hosts: files\n")
        shell(f"""
            mount --bind {self.hosts} /etc/hosts; mount --bind {folder}/nsswitch /etc/nsswitch.conf
            mkdir -p /run/netns; mount -t tmpfs none /run/netns
            ip link add lan type bridge
            ip addr add {OPERATOR_ADDRESS}/24 dev lan; ip link set lan up
        """)

    def publish(self, extra=""):
        lines = [f"10.77.0.{number} {name}\n" for name, number in self.names.items()]
        # One write of a fixed size, so that no lookup finds the file empty.
        self.hosts.touch()
        with self.hosts.open("r+") as file:
            file.write(("127.0.0.1 localhost\n" + "".join(lines) + extra).ljust(1023) + "\n")

    def plug(self, name):
        """Gives the name a new machine, at an address that none has had."""
        self.count += 1
        self.names[name] = n = self.count
        shell(f"""
            ip netns add m{n}; ip link add v{n} type veth peer name eth0 netns m{n}
            ip link set v{n} master lan up; ip -n m{n} link set lo up
            ip -n m{n} addr add 10.77.0.{n}/24 dev eth0; ip -n m{n} link set eth0 up
        """)
        self.publish()

    def command(self, name, *words):
        script = f'hostname {name} && exec "$@"'
        machine = ["nsenter", f"--net=/run/netns/m{self.names[name]}", "unshare", "--uts"]
        return [*machine, "sh", "-c", script, "sh", PROGRAM, *map(str, words)]

    def join_command(self, name, line):
        home = self.folder / name
        return self.command(name, "join", line, "--dir", home / "etc", "--data-dir", home / "data")

    def join(self, name, line, **env):
        if name not in self.names:
            self.plug(name)
        env |= {"BAILIWICK_NODE_LISTEN__ADMIN": "0.0.0.0:7200"}
        env |= {"BAILIWICK_ROUTER_ADMIN_LISTEN": "0.0.0.0:9080"}
        log = self.folder / f"{name}.log"
        self.processes[name] = Process(self.join_command(name, line), log, env)

    def burn(self, name):
        shell(f"ip link del v{self.names.pop(name)}")
        self.processes.pop(name).kill()
        shutil.rmtree(self.folder / name)
        self.publish()

    def close(self):
        for process in self.processes.values():
            process.kill()
        shell("umount /etc/hosts /etc/nsswitch.conf")


class MockServices(ThreadingHTTPServer):
    """The two calls of Vault's transit engine, and a collector of traces."""

    TOKEN = "hvs.test"

    def __init__(self):
        super().__init__(("0.0.0.0", 8200), MockHandler)
        self.traces, self.wrapped = [], []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class MockHandler(BaseHTTPRequestHandler):
    def do_POST(self):
        body, status, data = self.rfile.read(int(self.headers["content-length"])), 200, {}
        if self.path == "/v1/traces":
            self.server.traces.append(body)
        elif self.headers["x-vault-token"] != self.server.TOKEN:
            status = 403
        elif self.path == "/v1/transit/encrypt/eu":
            self.server.wrapped.append(base64.b64decode(json.loads(body)["plaintext"]))
            data = {"ciphertext": f"vault:v1:{len(self.server.wrapped) - 1}"}
        elif self.path == "/v1/transit/decrypt/eu":
            key = self.server.wrapped[int(json.loads(body)["ciphertext"].split(":")[2])]
            data = {"plaintext": base64.b64encode(key).decode()}
        else:
            status = 404
        self.send_response(status)
        self.end_headers()
        if data:
            self.wfile.write(json.dumps({"data": data}).encode())

    def log_message(self, *_):
        pass
