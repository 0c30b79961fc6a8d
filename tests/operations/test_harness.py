"""The harness must fail a story on a wrong answer. A mock plants them, so this needs no program."""

import io
import json
import math
import sys
import threading
import unittest
from contextlib import redirect_stdout
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest import mock

from harness import Load, WrongAnswerError, ask_list, call, eventually, run_to_end

EVENTS = "/v1/events"
INTERESTS = "/v1/me/interests"
LISTS = "/v1/recommendations"
# Two answers without a status: the mock closes the connection, or leaves the client waiting.
HANG_UP = "hang up"
STALL = "stall"


def make_slate(variant="profile_std", store="linked@eu"):
    decision = {"variant": variant, "event_store": store, "reason_codes": []}
    return {"decision": decision, "served_by": {}}


WRONG_ANSWERS = {
    "a 500 for an event": (EVENTS, (500, {})),
    "a 500 for a list": (LISTS, (500, {})),
    "a 403": (INTERESTS, (403, {})),
    "an event in the wrong domain": (EVENTS, (200, {"stored": "linked@us"})),
    "a buffer in the wrong domain": (EVENTS, (202, {"stored": "buffer@us"})),
    "a buffer that claims a quorum": (EVENTS, (200, {"stored": "buffer@eu"})),
    "an event that is left out": (EVENTS, (200, {"stored": "none", "errors": [{}]})),
    "a laxer variant": (LISTS, (200, make_slate("profile_full"))),
    "a poorer variant in the wrong domain": (LISTS, (200, make_slate("editorial", "linked@us"))),
    "a missing field": (LISTS, (200, {})),
    "no JSON": (EVENTS, (200, b"<html>")),
    "a broken connection": (EVENTS, HANG_UP),
}
LATE_ANSWERS = {
    "a 429": (EVENTS, (429, {})),
    "a 503": (LISTS, (503, {})),
    "a 504": (INTERESTS, (504, {})),
    "a poorer store": (EVENTS, (200, {"stored": "aggregate"})),
    "a poorer variant": (LISTS, (200, make_slate("editorial", "none"))),
}


class MockRouter(ThreadingHTTPServer):
    """A router that gives each planted answer once, and otherwise right ones."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), MockHandler)
        self.planted = {}
        self.events = []


class MockHandler(BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        answer = self.server.planted.pop(self.path, None) or (200, self.answer_rightly(body))
        if answer == STALL:
            self.rfile.read()
        elif answer != HANG_UP:
            status, content = answer
            self.send_response(status)
            self.end_headers()
            self.wfile.write(
                content if isinstance(content, bytes) else json.dumps(content).encode()
            )

    do_GET = do_POST = do_PUT = respond

    def answer_rightly(self, body):
        if self.path == EVENTS:
            self.server.events += json.loads(body)["events"]
            return {"stored": "linked@eu"}
        if self.path == LISTS:
            return make_slate()
        return {"events": self.server.events}

    def log_message(self, *_):
        pass


class Harness(unittest.TestCase):
    def setUp(self):
        self.router = self.enterContext(MockRouter())
        threading.Thread(target=self.router.serve_forever, args=[0.01], daemon=True).start()
        self.addCleanup(self.router.shutdown)
        self.edge = f"http://127.0.0.1:{self.router.server_port}"
        self.enterContext(mock.patch("harness.LATE_ANSWERS_MAX", 0))
        self.enterContext(redirect_stdout(io.StringIO()))

    def start_load(self, path, answer, **options):
        self.router.planted[path] = answer
        return Load(self.edge, "token", "anna", pause=0, **options)

    def test_a_load_passes_on_right_answers(self):
        self.start_load(EVENTS, None).finish()

    def test_a_load_never_forgives_a_wrong_answer(self):
        for name, planted in WRONG_ANSWERS.items():
            with self.subTest(name), self.assertRaises(WrongAnswerError):
                self.start_load(*planted).finish(late_answers_max=math.inf)

    def test_a_load_forgives_only_as_many_late_answers_as_the_story_allows(self):
        for name, planted in LATE_ANSWERS.items():
            with self.subTest(name):
                load = self.start_load(*planted)
                load.finish(late_answers_max=1)
                self.assertRaises(AssertionError, load.finish)

    def test_a_timeout_is_a_late_answer(self):
        with mock.patch("harness.ANSWER_SECONDS_MAX", 1):
            load = self.start_load(LISTS, STALL)
            load.finish(late_answers_max=math.inf)
        self.assertIn("timed out", load.late_answers[0])

    def test_a_story_that_stops_the_router_forgives_a_broken_connection_but_no_500(self):
        self.start_load(EVENTS, HANG_UP, is_router_stopped=True).finish(late_answers_max=1)
        load = self.start_load(EVENTS, (500, {}), is_router_stopped=True)
        self.assertRaises(WrongAnswerError, load.finish, late_answers_max=math.inf)

    def test_a_load_finds_an_acknowledged_event_that_is_lost(self):
        load = self.start_load(EVENTS, None)
        load.finish()
        self.router.events.pop()
        self.assertRaisesRegex(AssertionError, "lost", load.check_stored)

    def test_a_wait_outlasts_a_503(self):
        self.router.planted[LISTS] = (503, {})
        self.assertEqual(eventually(lambda: ask_list(self.edge)), make_slate())

    def test_a_wait_stops_at_a_wrong_answer(self):
        for answer in [(500, {}), (401, {}), (200, make_slate("profile_full"))]:
            self.router.planted[LISTS] = answer
            with self.subTest(answer), self.assertRaises(WrongAnswerError):
                eventually(lambda: ask_list(self.edge))

    def test_a_wait_for_a_status_stops_at_a_500(self):
        self.router.planted["/readyz"] = (500, {})
        with self.assertRaises(WrongAnswerError):
            eventually(lambda: call(f"{self.edge}/readyz")[0] == 200)

    def test_a_wait_stops_at_a_command_that_panics(self):
        with self.assertRaises(WrongAnswerError):
            eventually(lambda: run_to_end([sys.executable, "-c", "exit(101)"]))
