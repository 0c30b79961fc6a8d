"""Measures filters and changes of prices on one node and one router, beside pgvector.

    pip install numpy 'psycopg[binary]' psutil
    BAILIWICK=PROGRAM python3 tests/operations/measure_filters.py FOLDER DATABASE_URL [ITEMS]

The database needs the extension `vector`, and must run on this machine. It and FOLDER keep the
catalog, so a second run starts at the measurements.
"""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import numpy as np
import psutil
import psycopg

from harness import eventually
from one_node import OneNode, count_cpu_ms, read_cpu

DIMENSIONS, LIMIT, QUERIES, ROUNDS, CHANGES = 32, 20, 300, 5, 100_000
# Prices are even between 0 and 100.
RANGES = {"none": None, "50 %": (0, 50), "1 %": (0, 1), "0.01 %": (0, 0.01), "nothing": (101, 200)}


class Catalog:
    """Vectors around 1,000 centres, with prices that are unrelated to them."""

    def __init__(self, count):
        rng = np.random.default_rng(33)
        centres = rng.normal(size=(1000, DIMENSIONS))
        vectors = centres[rng.integers(1000, size=count)] + rng.normal(size=(count, DIMENSIONS))
        vectors /= np.linalg.norm(vectors, axis=1, keepdims=True)
        self.vectors, self.prices = vectors.round(4), rng.uniform(0, 100, count).round(4)
        self.queries = rng.choice(count, QUERIES, replace=False).tolist()

    def find_nearest(self, item, prices):
        low, high = prices or (0, 100)
        scores = self.vectors @ self.vectors[item]
        scores[item] = -np.inf
        rows = np.flatnonzero((self.prices >= low) & (self.prices <= high))
        best = np.argpartition(-scores[rows], LIMIT)[:LIMIT] if len(rows) > LIMIT else slice(None)
        return set(rows[best].tolist()) - {item}


class Bailiwick(OneNode):
    def load(self, catalog):
        if not (mark := self.folder / "loaded").exists():
            rows = enumerate(zip(catalog.vectors.tolist(), catalog.prices.tolist(), strict=True))
            lines = [
                {"item": str(number), "vector": vector, "attributes": {"price": price}}
                for number, (vector, price) in rows
            ]
            self.send_lines("PUT", lines)
            mark.touch()
        eventually(lambda: self.read_metric("index_pending") < len(catalog.prices) / 500, 3600)
        eventually(lambda: self.processes[0].cpu_percent(5) < 20, 3600)
        self.connection.close()

    def ask(self, item, prices):
        request = {"row": "similar", "context": {"item": str(item)}, "limit": LIMIT}
        if prices:
            request["filter"] = {"attributes": {"price": {"min": prices[0], "max": prices[1]}}}
        self.connection.request("POST", "/v1/recommendations", json.dumps(request))
        return {int(ranked["item"]) for ranked in json.load(self.connection.getresponse())["items"]}


class Pgvector:
    """An HNSW index with pgvector's defaults and iterative scans, and a B-tree on the price."""

    def __init__(self, url):
        self.connection = psycopg.connect(url, autocommit=True, prepare_threshold=None)
        self.processes = [psutil.Process(self.connection.info.backend_pid)]

    def load(self, catalog):
        run, self.vectors = self.connection.execute, catalog.vectors
        run("CREATE EXTENSION IF NOT EXISTS vector")
        if not run("SELECT to_regclass('nearest')").fetchone()[0]:
            run(f"CREATE TABLE items (id int, price float8, vector vector({DIMENSIONS}))")
            with self.connection.cursor().copy("COPY items FROM STDIN") as copy:
                for number, vector in enumerate(catalog.vectors):
                    copy.write_row((number, float(catalog.prices[number]), str(vector.tolist())))
            run("SET maintenance_work_mem = '2GB'; CREATE INDEX ON items (price); ANALYZE items")
            run("CREATE INDEX nearest ON items USING hnsw (vector vector_ip_ops)")
        run("SET hnsw.iterative_scan = relaxed_order; SET hnsw.max_scan_tuples = 1000000")
        run("SET max_parallel_workers_per_gather = 0; SET jit = off")

    def tune(self, recall_at):
        """Returns the setting of the narrowest search with a recall of 0.95."""
        for width in (20, 40, 60, 100, 150, 250, 400, 700, 1000):
            self.connection.execute(setting := f"SET hnsw.ef_search = {width}")
            if recall_at() >= 0.95:
                break
        return setting

    def ask(self, item, prices):
        where = "AND price BETWEEN {} AND {}".format(*prices) if prices else ""
        query = f"SELECT id FROM items WHERE id <> %s {where} ORDER BY vector <#> %s LIMIT {LIMIT}"
        rows = self.connection.execute(query, (item, str(self.vectors[item].tolist())))
        return {number for (number,) in rows}


def measure(engine, requests, truths):
    """Returns the server's CPU milliseconds for a request, and the recall."""
    before = read_cpu(engine.processes)
    answers = [engine.ask(*request) for request in requests]
    spent = count_cpu_ms(engine.processes, before)
    found = sum(len(answer & truth) for answer, truth in zip(answers, truths, strict=True))
    wanted = sum(map(len, truths))
    return spent / len(requests), found / wanted if wanted else float(not any(answers))


def compare_filters(catalog, ours, peer):
    cases = {}
    for name, prices in RANGES.items():
        requests = [(item, prices) for item in catalog.queries]
        truths = [catalog.find_nearest(*request) for request in requests]
        setting = peer.tune(lambda case=(requests, truths): measure(peer, *case)[1])
        cases[name] = requests, truths, setting
    results = {name: [] for name in cases}
    for _ in range(ROUNDS):
        for name, (requests, truths, setting) in cases.items():
            # No two of these ranges are equal, so the node has kept none. The same items pass.
            unseen = [(item, own and (own[0] - item * 1e-12, own[1])) for item, own in requests]
            peer.connection.execute(setting)
            runs = [(ours, requests), (ours, unseen), (peer, requests)]
            results[name].append([measure(*run, truths) for run in runs])
    print("passing: CPU ms, its ratio to no filter, recall; the same with new ranges; pgvector")
    floor = np.median(results["none"], axis=0)[:, 0]
    for name, rounds in results.items():
        medians = zip(np.median(rounds, axis=0), floor, strict=True)
        cells = [f"{ms:7.2f} {ms / least:5.2f} {recall:.3f}" for (ms, recall), least in medians]
        print(f"{name:8}", " | ".join(cells), cases[name][2], flush=True)


def change_prices(catalog, ours):
    """Changes prices and stock while one client asks, and then puts the old values back."""
    items = np.random.default_rng(7).choice(len(catalog.prices), CHANGES, replace=False).tolist()

    def list_changes(factor):
        return [
            {"item": str(n), "available": factor == 1 or n % 10 > 0}
            | {"attributes": {"price": float(catalog.prices[n]) * factor}}
            for n in items
        ]

    def read_index():
        return [ours.read_metric(name) for name in ("index_generations", "index_pending")]

    before, lines, times = read_index(), list_changes(0.9), []
    with ThreadPoolExecutor(1) as pool:
        began, sending = time.monotonic(), pool.submit(ours.send_lines, "PATCH", lines)
        while not sending.done():
            asked = time.monotonic()
            assert len(ours.ask(catalog.queries[len(times) % QUERIES], RANGES["1 %"])) == LIMIT
            times.append(time.monotonic() - asked)
        sending.result()
    print(f"{CHANGES} changes in {time.monotonic() - began:.1f} s, beside {len(times)} slates")
    print("their ms at 50 and 99 %:", np.percentile(times, [50, 99]).round(4) * 1000)
    print("generations and pending rows of the index:", before, "then", read_index())
    ours.send_lines("PATCH", list_changes(1))


def main(folder, database, count=1_000_000):
    catalog = Catalog(int(count))
    with ExitStack() as stack, ThreadPoolExecutor(1) as pool:
        ours, peer = Bailiwick(Path(folder).resolve(), stack), Pgvector(database)
        loading = pool.submit(peer.load, catalog)
        ours.load(catalog)
        loading.result()
        compare_filters(catalog, ours, peer)
        change_prices(catalog, ours)


if __name__ == "__main__":
    main(*sys.argv[1:])
