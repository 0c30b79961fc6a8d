"""Machines with names: a network namespace each, on one bridge, and a hosts file as their DNS."""

import base64
import fcntl
import json
import os
import queue
import random
import shutil
import struct
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import PROGRAM, Process

OPERATOR_ADDRESS = "10.77.0.1"
SEED = int(os.environ.get("BAILIWICK_TESTS_SEED", "1"))
ETHERTYPE_ARP = b"\x08\x06"


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


def lay_slow_cable(one_end, other_end, find_delay):
    """Makes two devices. Each frame that enters one leaves the other after a delay.

    `find_delay` returns the seconds for a frame, or `None` if the frame is lost.
    """
    set_interface, tap_without_header = 0x400454CA, 0x1002

    def open_tap(name):
        tap = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(tap, set_interface, struct.pack("16sH22x", name.encode(), tap_without_header))
        return tap

    def receive(tap, frames):
        with suppress(OSError):
            while frame := os.read(tap, 65536):
                if (delay := find_delay(frame)) is not None:
                    frames.put((time.monotonic() + delay, frame))

    def send(tap, frames):
        for due, frame in iter(frames.get, None):
            time.sleep(max(0, due - time.monotonic()))
            with suppress(OSError):
                os.write(tap, frame)

    taps = [open_tap(one_end), open_tap(other_end)]
    for source, target in (taps, reversed(taps)):
        frames = queue.Queue()
        for work, tap in ((receive, source), (send, target)):
            threading.Thread(target=work, args=(tap, frames), daemon=True).start()


class Network:
    def __init__(self, folder):
        self.folder, self.names, self.count, self.processes = folder, {}, 1, {}
        self.hosts = folder / "hosts"
        # The seconds of each slow cable. A story may change them.
        self.round_trips = {}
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

    def plug(self, name, round_trip=0):
        """Gives the name a new machine, at an address that none has had."""
        self.count += 1
        self.names[name] = n = self.count
        shell(f"ip netns add m{n}")
        if round_trip:
            self.round_trips[name] = round_trip
            lay_slow_cable(f"v{n}", "eth0", lambda _: self.round_trips[name] / 2)
            shell(f"ip link set eth0 netns m{n}")
        else:
            shell(f"ip link add v{n} type veth peer name eth0 netns m{n}")
        shell(f"""
            ip link set v{n} master lan up; ip -n m{n} link set lo up
            ip -n m{n} addr add 10.77.0.{n}/24 dev eth0; ip -n m{n} link set eth0 up
        """)
        self.publish()

    def enter(self, name):
        """Returns the words that run a program on this machine."""
        script = f'hostname {name} && exec "$@"'
        machine = ["nsenter", f"--net=/run/netns/m{self.names[name]}", "unshare", "--uts"]
        return [*machine, "sh", "-c", script, "sh"]

    def command(self, name, *words):
        return [*self.enter(name), PROGRAM, *map(str, words)]

    def join_command(self, name, line):
        home = self.folder / name
        folders = ["--dir", home / "etc", "--data-dir", home / "data"]
        return self.command(name, "join", line, *folders, "--bind", "0.0.0.0")

    def join(self, name, line, **env):
        if name not in self.names:
            self.plug(name)
        env |= {"BAILIWICK_NODE_LISTEN__ADMIN": "0.0.0.0:7200"}
        env |= {"BAILIWICK_ROUTER_ADMIN_LISTEN": "0.0.0.0:9080"}
        log = self.folder / f"{name}.log"
        self.processes[name] = Process(self.join_command(name, line), log, env)

    def cut(self, name, others):
        """Leaves a machine without a route to these others."""
        for other in others:
            shell(f"ip -n m{self.names[name]} route add unreachable 10.77.0.{self.names[other]}")

    def burn(self, name):
        shell(f"ip link del v{self.names.pop(name)}")
        self.processes.pop(name).kill()
        shutil.rmtree(self.folder / name)
        self.publish()

    def close(self):
        for process in self.processes.values():
            process.kill()
        shell("umount /etc/hosts /etc/nsswitch.conf; ip link del lan")
        shell("for link in $(ip -o link | grep -o ' v[0-9]*'); do ip link del $link || :; done")


@dataclass
class FarLink:
    """The link between two regions. A story may change its fields at any time."""

    round_trip: float
    # The share of the packets that is lost, in each direction. 1 is a cut.
    loss: float = 0
    chance: random.Random = field(default_factory=lambda: random.Random(SEED))

    def find_delay(self, frame):
        # Real regions share no LAN. A lost ARP frame would report a cut that must stay silent.
        if frame[12:14] == ETHERTYPE_ARP:
            return 0
        return None if self.chance.random() < self.loss else self.round_trip / 2


class Continents(Network):
    """Regions with a bridge each, and a slow cable between any two.

    The story itself stands beside each machine, as an app of that region would.
    """

    def __init__(self, folder, round_trips):
        super().__init__(folder)
        print(f"\n  seed {SEED}", flush=True)
        self.links = {pair: FarLink(seconds) for pair, seconds in round_trips.items()}
        regions = sorted({region for pair in round_trips for region in pair})
        self.app_addresses = {region: f"10.77.0.{200 + n}" for n, region in enumerate(regions)}
        for number, (region, address) in enumerate(self.app_addresses.items()):
            shell(f"""
                ip link add lan-{region} address 02:77:00:00:00:{number:02x} type bridge
                echo 1 >/proc/sys/net/ipv4/conf/lan-{region}/arp_ignore
                ip addr add {address}/32 dev lan-{region}; ip link set lan-{region} up
            """)
        for (one, other), link in self.links.items():
            lay_slow_cable(f"{one}-{other}", f"{other}-{one}", link.find_delay)
            # No frame passes between isolated ports, so none goes through a third region.
            for near, far in ((one, other), (other, one)):
                shell(f"""
                    ip link set {near}-{far} master lan-{near}
                    ip link set {near}-{far} type bridge_slave isolated on
                    ip link set {near}-{far} up
                """)

    def plug_into(self, region, name):
        self.plug(name)
        number = self.names[name]
        shell(f"""
            ip link set v{number} master lan-{region}
            ip route add 10.77.0.{number} dev lan-{region} src {self.app_addresses[region]}
        """)

    def find_link(self, one, other):
        return self.links.get((one, other)) or self.links[other, one]

    @contextmanager
    def change_links(self, region, **fields):
        """Gives all links of a region another `round_trip` or `loss`, for a while."""
        before = [(link, dict(vars(link))) for pair, link in self.links.items() if region in pair]
        for link, _ in before:
            vars(link).update(fields)
        try:
            yield
        finally:
            for link, former in before:
                vars(link).update(former)

    def close(self):
        super().close()
        for one, other in self.links:
            shell(f"ip link del {one}-{other}; ip link del {other}-{one}")
        for region in self.app_addresses:
            shell(f"ip link del lan-{region}")


class MockServices(ThreadingHTTPServer):
    """The two calls of Vault's transit engine, a collector of traces, and a bucket that refuses."""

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
        elif self.path.endswith("/v1/traces"):
            status = 401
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

    def do_GET(self):
        self.send_error(403)

    def do_PUT(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.send_error(403)

    def log_message(self, *_):
        pass
