"""A shop imports Parquet files. .ci/dist runs this: it needs pyarrow, and the feature `parquet`."""

from datetime import UTC, datetime, timedelta

import pyarrow
import pyarrow.parquet

from harness import require
from test_serve import ServeStory, find_free_port

PRODUCTS = [
    {"id": "lamp", "title": "Lampe für Zelte", "price": 19.5},
    {"id": "stove", "title": "Stove", "price": 45.0},
    {"id": "tent", "title": "Tent", "price": 249.99},
]
# Parquet compresses each column by itself. These are all codecs that the program reads.
CODECS = {"user": "snappy", "item": "zstd", "kind": "gzip", "time": "lz4", "consent": "none"}


class ParquetImport(ServeStory):
    def write_table(self, name, rows, compression="snappy"):
        file = self.root / f"{name}.parquet"
        pyarrow.parquet.write_table(pyarrow.Table.from_pylist(rows), file, compression=compression)
        return file

    def read_events(self, user):
        events = require(f"{self.edge}/v1/me/export", token=self.mint_token(user))["events"]
        return [(it["item"], it["kind"], datetime.fromisoformat(it["at"])) for it in events]

    def test_items_and_events_come_back_as_the_files_have_them(self):
        port = find_free_port(21000)
        serve = self.start_serve("--location", "DE", "--bind", "127.0.0.1", "--port", port)
        self.key = self.run_command("key", "create", "shop")

        self.run_command("import", "items", self.write_table("products", PRODUCTS))
        staff = self.run_command("key", "create", "staff", "--scope", "items:write")
        stored = [
            {"id": item["item"], "title": item["title"], "price": item["attributes"]["price"]}
            for item in require(f"{self.edge}/v1/items", token=staff)["items"]
        ]
        self.assertCountEqual(stored, PRODUCTS)

        yesterday = datetime.now(UTC).replace(microsecond=0) - timedelta(days=1)
        histories = {
            "ann": [
                ("tent", "view", yesterday - timedelta(hours=1)),
                ("tent", "purchase", yesterday),
            ],
            "ben": [("lamp", "like", yesterday - timedelta(days=2))],
        }
        rows = [
            {"user": user, "item": item, "kind": kind, "time": time, "consent": "granted"}
            for user, events in histories.items()
            for item, kind, time in events
        ]
        file = self.write_table("events", rows, CODECS)
        self.run_command("import", "events", file, "--home", "DE", "--age", "18+")
        for user, events in histories.items():
            self.assertCountEqual(self.read_events(user), events)
        serve.stop()
