"""Processes, users and load for the stories of operators.

An answer is right, late or wrong. A story may wait out a late one, and never a wrong one.
"""

import base64
import json
import os
import subprocess
import threading
import time
import urllib.error
import urllib.request
from datetime import UTC, datetime
from http.client import IncompleteRead
from pathlib import Path

PROGRAM = os.environ.get("BAILIWICK", "bailiwick")
# A busy machine can stall a node beyond its time limits. A missed handover costs far more answers.
LATE_ANSWERS_MAX = int(os.environ.get("BAILIWICK_TESTS_LATE_ANSWERS", "0"))
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
ANSWER_SECONDS_MAX = 15
LATE_STATUSES = (429, 503, 504)
# A router refuses a new key, and its tokens, until it has heard of that key.
NEW_KEY_STATUSES = (401, *LATE_STATUSES)
# No user of a story allows sensitive data. So no list may have a laxer variant than this one.
FULL_VARIANT = "profile_std"
POORER_VARIANTS = (
    "explicit_only",
    "following",
    "session_only",
    "contextual",
    "popular_k",
    "editorial",
)
POORER_STORES = ("aggregate", "none")
PANIC_EXIT_CODE = 101


class LateAnswerError(AssertionError):
    """An answer that timed out, was refused for now, or is poorer and says so."""


class WrongAnswerError(Exception):
    """An answer that no fault excuses. It is no `AssertionError`, so `eventually` stops at it."""


def eventually(look, seconds=90):
    """Calls `look` until it returns something true, and returns that.

    A failed assertion, a late answer and a process that does not listen all mean "not yet".
    """
    deadline, last = time.monotonic() + seconds, None
    while time.monotonic() < deadline:
        try:
            if last := look():
                return last
        except (AssertionError, OSError) as error:
            last = error
        time.sleep(0.2)
    raise AssertionError(f"not within {seconds} s: {last}")


def call(url, method="GET", body=None, token=None, timeout_ms=10000, headers=None):
    """Returns the status and the text of an answer. No story expects a 500, so that one raises."""
    data = body if isinstance(body, bytes | None) else json.dumps(body).encode()
    sent = {"x-request-timeout-ms": str(timeout_ms), "content-type": "application/json"}
    sent |= headers or {}
    if token:
        sent["authorization"] = f"Bearer {token}"
    request = urllib.request.Request(url, data, sent, method=method)
    try:
        answer = OPENER.open(request, timeout=ANSWER_SECONDS_MAX)
    except urllib.error.HTTPError as refusal:
        answer = refusal
    except urllib.error.URLError as error:
        # The cause tells a timeout from a refused connection.
        raise error.reason from None
    with answer:
        text = answer.read().decode()
    if answer.status >= 500 and answer.status not in LATE_STATUSES:
        raise WrongAnswerError(f"{method} {url}: {answer.status} {text}")
    return answer.status, text


def check_status(status, expected, description, late=LATE_STATUSES):
    """Returns true if the status is among the expected ones. Any other is late or wrong."""
    if status in expected:
        return True
    raise (LateAnswerError if status in late else WrongAnswerError)(f"{status}: {description}")


def require(url, method="GET", body=None, token=None, status=200, late=LATE_STATUSES, **options):
    """Returns the JSON of an answer with this status."""
    found, text = call(url, method, body, token, **options)
    check_status(found, [status], f"{method} {url}: {text}", late)
    return json.loads(text)


def ask_list(edge, token=None, **options):
    """Returns a list, whose variant is at most the full one."""
    slate = require(f"{edge}/v1/recommendations", "POST", {}, token, **options)
    if slate["decision"]["variant"] not in (FULL_VARIANT, *POORER_VARIANTS):
        raise WrongAnswerError(f"a laxer or unknown variant: {slate['decision']}")
    return slate


def check_store(store, domain):
    """Checks that events are linked to their user in this domain, or wait there in a buffer."""
    # An event that is only counted is a poorer answer. The export could never show it.
    if store in POORER_STORES:
        raise LateAnswerError(f"a poorer store: {store}")
    if store not in (f"linked@{domain}", f"buffer@{domain}"):
        raise WrongAnswerError(f"the store is {store}, and the domain must be {domain}")


def send_event(edge, token, event, domain="eu"):
    """Sends an event that this domain must keep for its user. Returns the answer."""
    status, text = call(f"{edge}/v1/events", "POST", {"events": [event]}, token)
    check_status(status, [200, 202], f"{event}: {text}")
    answer = json.loads(text)
    if answer.get("errors") or (status == 202) != answer["stored"].startswith("buffer@"):
        raise WrongAnswerError(f"{status}: {event}: {text}")
    check_store(answer["stored"], domain)
    return answer


def erase_user(edge, token):
    """Returns the receipt of the erasure."""
    return require(f"{edge}/v1/me", "DELETE", token=token, status=202)


def mint_with_key(edge, key, user, home="EU-DE", **options):
    """Returns the token of an adult, which a server key has asked for."""
    facts = {"x-user": user, "x-user-home": home, "x-user-age-band": "18+"}
    return require(f"{edge}/v1/tokens", "POST", {}, key, headers=facts, **options)["token"]


def sign_report(edge, key):
    """Returns the checks of today's report for a regulator, by name."""
    today = datetime.now(UTC).date().isoformat()
    signed = eventually(lambda: require(f"{edge}/v1/audit/reports", "POST", {"to": today}, key))
    return {check["name"]: check for check in signed["report"]["checks"]}


def check_report_after_repair(edge, folder):
    """Signs a report with a new key. No check may fail after a documented repair."""
    scope = "policy:read audit:read privacy:requests"
    create = [PROGRAM, "key", "create", f"officer-{time.time_ns()}", "--domain", "eu"]
    done = run_to_end([*create, "--scope", scope], cwd=folder)
    assert done.returncode == 0, done.stderr
    key = done.stdout.strip()
    eventually(lambda: call(f"{edge}/v1/audit/verify", token=key)[0] != 401)

    checks = sign_report(edge, key)
    assert all(check["result"] != "failed" for check in checks.values()), checks
    print(f"\n  report: log {checks['log']['result']}, replay {checks['replay']['result']}")


def run_to_end(command, **options):
    """Runs a command and keeps its output. The command may refuse, but it must not crash."""
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, **options)
    if done.returncode < 0 or done.returncode == PANIC_EXIT_CODE:
        raise WrongAnswerError(f"{done.args} ended with {done.returncode}: {done.stderr}")
    return done


def put_items(edge, token):
    items = [{"item": f"i{n}", "title": f"Item {n}", "editorial_rank": n + 1} for n in range(20)]
    require(f"{edge}/v1/items", "PUT", "\n".join(map(json.dumps, items)).encode(), token)
    return True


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
        for status in (shop, request):
            check_status(status, [200, *LATE_STATUSES], "the shop or the request")
        return [shop, request]

    def check_stored(self):
        assert require(f"{self.edge}/v1/shop", token=self.token) == self.shop
        if "private_attributes" in require(f"{self.edge}/v1/shop"):
            raise WrongAnswerError("a visitor reads the names of the private attributes")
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
    """A user who writes and reads without a pause. Each answer must be a full one.

    A broken connection is a wrong answer, unless the story sets `is_router_stopped`.
    """

    def __init__(
        self, edge, token, name, domain="eu", pause=0.05, items="i", is_router_stopped=False
    ):
        self.edge = edge
        self.token = token
        self.name = name
        self.domain = domain
        self.pause = pause
        self.items = items
        self.late_errors = (LateAnswerError, TimeoutError)
        if is_router_stopped:
            self.late_errors += (ConnectionError, IncompleteRead)
        self.count = 0
        self.acknowledged = set()
        self.late_answers = []
        self.wrong_answer = None
        self.is_done = threading.Event()
        eventually(lambda: require(f"{edge}/v1/me/consent", "PUT", {"consent": "granted"}, token))
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.is_done.wait(self.pause):
            self.count += 1
            try:
                self.act(f"{self.name}-{self.count}")
            except self.late_errors as error:
                self.late_answers.append(f"{time.strftime('%X')} {error}"[:300])
            except Exception as error:
                error.add_note(f"at {time.strftime('%X')}")
                self.wrong_answer = error
                return

    def act(self, event):
        view = {"id": event, "kind": "view", "item": f"{self.items}{self.count % 20}"}
        send_event(self.edge, self.token, view, self.domain)
        self.acknowledged.add(event)
        require(f"{self.edge}/v1/me/interests", "PUT", {"categories": [event]}, self.token)
        slate = ask_list(self.edge, self.token)
        decision = slate["decision"]
        if decision["event_store"] not in POORER_STORES:
            check_store(decision["event_store"], self.domain)
        if decision["variant"] != FULL_VARIANT:
            raise LateAnswerError(decision["variant"], decision["reason_codes"], slate["served_by"])

    def wait_for_events(self):
        """Waits until ten events are acknowledged, or a wrong answer has ended the load."""
        eventually(lambda: len(self.acknowledged) >= 10 or self.wrong_answer)

    def finish(self, late_answers_max=0):
        """Stops. Checks that no answer was wrong, few were late, and no event is lost."""
        try:
            self.wait_for_events()
        finally:
            self.is_done.set()
            self.thread.join()
        if self.wrong_answer:
            raise WrongAnswerError(f"{self.name}: {self.wrong_answer!r}") from self.wrong_answer
        eventually(self.check_stored)
        late_count = len(self.late_answers)
        print(f"\n  {self.name}: {self.count * 3} requests, {late_count} late", flush=True)
        assert late_count <= late_answers_max + LATE_ANSWERS_MAX, self.late_answers

    def check_stored(self):
        export = require(f"{self.edge}/v1/me/export", token=self.token)
        lost = self.acknowledged - {event["id"] for event in export["events"]}
        assert not lost, f"lost: {sorted(lost)}"
        return True
