"""Measures memory, restart and queries on one node, beside one with a tenth of the items.

    pip install psutil
    BAILIWICK=PROGRAM python3 tests/operations/measure_catalog.py FOLDER [ITEMS]

FOLDER keeps the catalogs, so a second run starts at the measurements.
"""

import itertools
import json
import random
import statistics
import string
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from harness import eventually
from measure_storage import describe_memory
from one_node import OneNode, count_cpu_ms, read_cpu

DIMENSIONS, TITLE_WORDS, DESCRIPTION_WORDS, QUERIES, ROUNDS = 64, 6, 30, 300, 5
ITEMS_PER_CALL = 10_000
dice = random.Random(1)
# The nth word has the frequency 1/n, as in real texts.
WORDS = ["".join(dice.choices(string.ascii_lowercase, k=dice.randint(4, 9))) for _ in range(50_000)]
FREQUENCY_SUMS = list(itertools.accumulate(1 / n for n in range(1, len(WORDS) + 1)))
CENTRES = [[dice.gauss(0, 1) for _ in range(DIMENSIONS)] for _ in range(1000)]


def draw_words(count):
    return " ".join(dice.choices(WORDS, cum_weights=FREQUENCY_SUMS, k=count))


def make_item(number):
    return {
        "item": str(number),
        "title": draw_words(TITLE_WORDS),
        "description": draw_words(DESCRIPTION_WORDS),
        "attributes": {"price": dice.randrange(100)},
        "vector": [round(value + dice.uniform(-1, 1), 3) for value in dice.choice(CENTRES)],
    }


def load(node, items):
    if not (mark := node.folder / "loaded").exists():
        for first in range(0, items, ITEMS_PER_CALL):
            numbers = range(first, min(items, first + ITEMS_PER_CALL))
            node.send_lines("PUT", [make_item(number) for number in numbers])
        mark.touch()
    eventually(lambda: node.processes[0].cpu_percent(5) < 20, 3600)
    print(f"{items} items: loaded, {describe_memory(node)}", flush=True)
    node.running["node"].kill()
    began = time.monotonic()
    node.start("node", node.port)
    seconds = time.monotonic() - began
    eventually(lambda: node.processes[0].cpu_percent(5) < 20, 3600)
    print(f"{items} items: ready {seconds:.0f} s after a kill, {describe_memory(node)}", flush=True)


def ask(node, queries):
    """Returns the CPU milliseconds of node and router for a list with a query."""
    node.connection.close()
    before = read_cpu(node.processes)
    for query in queries:
        request = json.dumps({"context": {"query": query}})
        node.connection.request("POST", "/v1/recommendations", request)
        answer = json.load(node.connection.getresponse())
        assert answer["items"] and answer["decision"]["variant"] != "editorial", answer
    return count_cpu_ms(node.processes, before) / len(queries)


def main(folder, items=500_000):
    with ExitStack() as stack:
        nodes = []
        for count, port in [(int(items) // 10, 17000), (int(items), 17020)]:
            nodes.append(OneNode(Path(folder).resolve() / str(count), stack, port))
            load(nodes[-1], count)
        rounds = []
        for _ in range(ROUNDS):
            queries = [draw_words(2) for _ in range(QUERIES)]
            rounds.append([ask(node, queries) for node in nodes])
        small, large = (statistics.median(own) for own in zip(*rounds, strict=True))
        print(f"a query of two words: {small:.1f} and {large:.1f} ms, ratio {large / small:.2f}")


if __name__ == "__main__":
    main(*sys.argv[1:])
