"""One of three nodes is suddenly 130 ms away. Its domain serves as if it were dead."""

import re
import time

from harness import Load, call, eventually, put_items, require
from test_alone import GRANT, OperatedDomains, read_variant, to_edge

HOSTS = ["eu-0", "eu-1", "eu-2"]
NEAR_SECONDS = 0.001


def list_led_groups(host):
    metrics = call(f"http://{host}:7200/metrics")[1]
    return re.findall(r'raft_leads\{.*group="([^"]+)".* 1$', metrics, re.MULTILINE)


class SlowNode(OperatedDomains):
    def test_a_leader_with_a_slow_link_gives_way(self):
        for host in HOSTS:
            self.net.plug(host, round_trip=NEAR_SECONDS)
        self.add_domain("eu")
        edge = to_edge("eu")
        put_items(edge, self.login.mint("shop", "items:write"))
        tokens = [self.login.mint(f"user-{number}") for number in range(18)]
        # This group also orders the domain's law.
        [slow] = eventually(lambda: [it for it in HOSTS if "users-eu-0" in list_led_groups(it)])

        began = time.monotonic()
        self.net.round_trips[slow] = 0.13
        eventually(lambda: not list_led_groups(slow), 15)
        print(f"\n  {slow} leads nothing after {time.monotonic() - began:.1f} s", flush=True)
        for token in tokens:
            require(f"{edge}/v1/me/consent", "PUT", GRANT, token, timeout_ms=1000)
        self.assertLess(time.monotonic() - began, 15)

        Load(edge, tokens[0], "beside-a-slow-node").finish()
        self.assertEqual({read_variant("eu", token) for token in tokens}, {"profile_std"})
        self.assertIn("ms to reach its peers", self.operate("eu", "status", code=1))
        self.assertEqual(list_led_groups(slow), [])

        self.net.round_trips[slow] = NEAR_SECONDS
        eventually(lambda: "ms to reach its peers" not in self.operate("eu", "status"), 15)
