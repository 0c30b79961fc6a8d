"""Processes, users and load for the stories of operators."""

import base64
import json
import os
import subprocess
import threading
import time
import urllib.error
import urllib.request
from pathlib import Path

PROGRAM = os.environ.get("BAILIWICK", "bailiwick")
# A busy machine can stall a node beyond its time limits. A missed handover costs far more answers.
LATE_ANSWERS_MAX = int(os.environ.get("BAILIWICK_TESTS_LATE_ANSWERS", "0"))
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def eventually(look, seconds=90):
    """Calls `look` until it returns something true, and returns that."""
    deadline, last = time.monotonic() + seconds, None
    while time.monotonic() < deadline:
        try:
            if last := look():
                return last
        except (AssertionError, OSError) as error:
            last = error
        time.sleep(0.2)
    raise AssertionError(f"not within {seconds} s: {last}")


def call(url, method="GET", body=None, token=None, timeout_ms=10000):
    """Returns the status and the text of an answer."""
    data = body if isinstance(body, bytes | None) else json.dumps(body).encode()
    headers = {"x-request-timeout-ms": str(timeout_ms), "content-type": "application/json"}
    if token:
        headers["authorization"] = f"Bearer {token}"
    try:
        answer = OPENER.open(urllib.request.Request(url, data, headers, method=method), timeout=15)
    except urllib.error.HTTPError as refusal:
        answer = refusal
    with answer:
        return answer.status, answer.read().decode()


def require(url, method="GET", body=None, token=None, timeout_ms=10000):
    status, text = call(url, method, body, token, timeout_ms)
    assert status == 200, f"{method} {url}: {status} {text}"
    return json.loads(text)


def put_items(edge, token):
    items = [{"item": f"i{n}", "title": f"Item {n}", "editorial_rank": n + 1} for n in range(20)]
    require(f"{edge}/v1/items", "PUT", "\n".join(map(json.dumps, items)).encode(), token)


class StaffRecords:
    """A shop with a private attribute, and an open request with a note."""

    SCOPES = "items:write privacy:requests"

    def __init__(self, edge, token):
        self.edge = edge
        self.token = token
        self.shop = {"name": "Velo", "texts": {"de": {"row.allow": "Ja"}}}
        self.shop["private_attributes"] = ["margin"]
        self.request = {"kind": "access", "home": "DE", "reference": "T-17", "note": "by mail"}

    def store_all(self):
        """Returns the statuses of the shop and of the request."""
        shop, _ = call(f"{self.edge}/v1/shop", "PUT", self.shop, self.token)
        request, _ = call(f"{self.edge}/v1/requests", "POST", self.request, self.token)
        return [shop, request]

    def check_stored(self):
        assert require(f"{self.edge}/v1/shop", token=self.token) == self.shop
        assert "private_attributes" not in require(f"{self.edge}/v1/shop")
        cases = require(f"{self.edge}/v1/requests", token=self.token)["open"]
        assert [(case["reference"], case["note"]) for case in cases] == [("T-17", "by mail")], cases
        return True


class Process:
    """A process whose output goes to a file."""

    def __init__(self, command, log, env=None, cwd=None):
        self.log = Path(log)
        with self.log.open("a") as file:
            self.child = subprocess.Popen(
                command, cwd=cwd, stdout=file, stderr=file, env={**os.environ, **(env or {})}
            )

    def stop(self):
        self.child.terminate()
        assert self.child.wait(30) == 0, self.log.read_text()[-2000:]

    def kill(self):
        self.child.kill()
        self.child.wait()


def start_dev(log, *flags, launch=(PROGRAM,), cwd=None):
    """Starts `bailiwick dev`, and returns its process once it serves. `launch` runs the program."""
    Path(log).write_text("")
    dev = Process([*launch, "dev", *flags], log, cwd=cwd)
    try:
        eventually(
            lambda: "more tokens" in dev.log.read_text() or dev.child.poll() is not None, 240
        )
        assert dev.child.poll() is None, dev.log.read_text()
    except BaseException:
        dev.kill()
        raise
    return dev


class Login:
    """An issuer of tokens, with its keys in a file."""

    ISSUER = "https://login.invalid"

    def __init__(self, folder):
        self.key, self.jwks = folder / "login.pem", folder / "jwks.json"
        if not self.key.exists():
            self.openssl("genpkey", "-algorithm", "ed25519", "-out", self.key)
        public = self.openssl("pkey", "-in", self.key, "-pubout", "-outform", "DER")[-32:]
        key = {"kty": "OKP", "crv": "Ed25519", "alg": "EdDSA", "kid": "1", "x": self.encode(public)}
        self.jwks.write_text(json.dumps({"keys": [key]}))

    @staticmethod
    def openssl(*words):
        return subprocess.check_output(["openssl", *words])

    @staticmethod
    def encode(data):
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    def init_options(self, scopes="recommend,events,person,items:write"):
        return ["--issuer", self.ISSUER, "--jwks", self.jwks, "--scopes", scopes]

    def mint(self, subject, scope="recommend events person", home="EU-DE", issuer=ISSUER):
        claims = {"iss": issuer, "aud": "bailiwick", "sub": subject, "home": home}
        claims |= {"age_band": "18+", "scope": scope, "exp": int(time.time()) + 3000}
        parts = [{"alg": "EdDSA", "kid": "1"}, claims]
        text = ".".join(self.encode(json.dumps(part).encode()) for part in parts)
        (message := self.key.with_suffix(".txt")).write_text(text)
        signature = self.openssl("pkeyutl", "-sign", "-rawin", "-inkey", self.key, "-in", message)
        return f"{text}.{self.encode(signature)}"


class Load:
    """A user who writes and reads without a pause. Each answer must be a full one."""

    def __init__(
        self, edge, token, name, domain="eu", variant="profile_std", pause=0.05, items="i"
    ):
        self.edge, self.token, self.name, self.items = edge, token, name, items
        self.domain, self.variant, self.pause = domain, variant, pause
        self.acknowledged, self.failures, self.count = set(), [], 0
        self.is_done = threading.Event()
        eventually(lambda: require(f"{edge}/v1/me/consent", "PUT", {"consent": "granted"}, token))
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.is_done.wait(self.pause):
            self.count += 1
            try:
                self.act(f"{self.name}-{self.count}")
            except (AssertionError, OSError) as error:
                self.failures.append(f"{time.strftime('%X')} {error}"[:300])

    def act(self, event):
        body = {"events": [{"id": event, "kind": "view", "item": f"{self.items}{self.count % 20}"}]}
        status, text = call(f"{self.edge}/v1/events", "POST", body, self.token)
        assert status in (200, 202), f"events: {status} {text}"
        # An event that is only counted is a poorer answer. The export could never show it.
        places = (f"linked@{self.domain}", f"buffer@{self.domain}")
        assert json.loads(text)["stored"] in places, f"{event}: {text}"
        self.acknowledged.add(event)
        require(f"{self.edge}/v1/me/interests", "PUT", {"categories": [event]}, self.token)
        slate = require(f"{self.edge}/v1/recommendations", "POST", {}, self.token)
        decision = slate["decision"]
        assert decision["variant"] == self.variant, (decision["reason_codes"], slate["served_by"])

    def finish(self, failures_allowed=0):
        """Stops, and checks that no answer failed and that every acknowledged event is stored."""
        eventually(lambda: len(self.acknowledged) >= 10)
        self.is_done.set()
        self.thread.join()
        eventually(self.check_stored)
        print(
            f"\n  {self.name}: {self.count * 3} requests, {len(self.failures)} failed", flush=True
        )
        assert len(self.failures) <= failures_allowed + LATE_ANSWERS_MAX, self.failures

    def check_stored(self):
        export = require(f"{self.edge}/v1/me/export", token=self.token)
        lost = self.acknowledged - {event["id"] for event in export["events"]}
        assert not lost, f"lost: {sorted(lost)}"
        return True
