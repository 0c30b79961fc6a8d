"""Compares the CPU of nine nodes with that of three, for the same events and lists.

python3 tests/operations/measure_nine.py PROGRAM

A shared machine changes its speed within minutes. So both domains run at once, each in a network of
its own, and get the load in turns. PROGRAM must be a release build.
"""

import json
import statistics
import subprocess
import sys
from dataclasses import asdict, dataclass
from pathlib import Path

import nine_nodes
from harness import Login

ROUNDS = 11
USERS_A_ROUND = 100


@dataclass
class Round:
    ticks: list[int]
    """The CPU of each node."""
    forwards: int


class Domain(nine_nodes.Growth):
    """One side. It reads its size and then the number of each round, and answers in JSON lines."""

    login: Login

    def serve_rounds(self) -> None:
        size = int(input())
        self.start_three_nodes()
        for number in range(3, size):
            self.add_node(number)
        nodes = self.wait_until_spread(size)
        self.settle_lists()
        print(json.dumps(nodes), flush=True)
        for line in sys.stdin:
            first = int(line) * USERS_A_ROUND
            tokens = [self.login.mint(f"p{first + user}") for user in range(USERS_A_ROUND)]
            forwards_before = self.count_forwards(nodes)
            ticks = self.measure_work(nodes, tokens)
            forwards = self.count_forwards(nodes) - forwards_before
            print(json.dumps(asdict(Round(ticks, forwards))), flush=True)


def start_side(program: str) -> subprocess.Popen[str]:
    command = [str(Path(__file__).with_name("run")), program, "measure_nine.Domain.serve_rounds"]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def ask(side: subprocess.Popen[str], number: int) -> str:
    assert side.stdin and side.stdout
    print(number, file=side.stdin, flush=True)
    answer = side.stdout.readline()
    if not answer.startswith(("[", "{")):
        sys.exit(f"A domain has ended early. {answer}")
    return answer


def print_spread(name: str, values: list[float]) -> None:
    print(f"{name}: {statistics.median(values):.3f} ({min(values):.3f} to {max(values):.3f})")


def compare(program: str) -> None:
    pairs = []
    with start_side(program) as small, start_side(program) as large:
        ask(small, 3)
        ask(large, 9)
        for number in range(ROUNDS):
            order = [small, large] if number % 2 else [large, small]
            rounds = {side: Round(**json.loads(ask(side, number))) for side in order}
            print(f"CPU ticks {rounds[small].ticks} and {rounds[large].ticks}", flush=True)
            pairs.append((rounds[small], rounds[large]))
    print_spread("all nodes", [sum(nine.ticks) / sum(three.ticks) for three, nine in pairs])
    print_spread("busiest node", [max(nine.ticks) / max(three.ticks) for three, nine in pairs])
    print_spread("forwarded", [nine.forwards / (2 * nine_nodes.EVENTS) for _, nine in pairs])


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    compare(sys.argv[1])
