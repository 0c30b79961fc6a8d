"""A large catalog answers rightly and loses nothing after kills, damaged files and odd data."""

import json
import random
from concurrent.futures import ThreadPoolExecutor

from harness import call, eventually, require
from test_serve import ServeStory, find_free_port

# Enough for the node to save both of its indexes.
ITEM_COUNT = 25_000
ITEMS_PER_CALL = 1_000
BUILD_SECONDS_MAX = 600


def build_item(number):
    """Each even item and the next one are twins: their embeddings are nearly equal."""
    dice = random.Random(number // 2)
    vector = [round(dice.gauss(0, 1) + number % 2 / 100, 3) for _ in range(16)]
    title = f"Lamp {dice.getrandbits(32):x}"
    return {"item": f"i{number}", "title": title, "vector": vector, "attributes": {"n": number}}


class LargeCatalog(ServeStory):
    def setUp(self):
        super().setUp()
        self.port = find_free_port(8480)
        self.start()
        self.key = self.run_command("key", "create", "shop", "--scope", "recommend items:write")
        eventually(lambda: call(f"{self.edge}/v1/items", token=self.key)[0] == 200)

    def start(self):
        self.serve = self.start_serve("--location", "US-CA", "--port", self.port)

    def restart(self):
        self.serve.kill()
        self.start()

    def put(self, items):
        body = "\n".join(map(json.dumps, items)).encode()
        answer = require(f"{self.edge}/v1/items", "PUT", body, self.key, timeout_ms=60_000)
        self.assertEqual(answer["errors"], [])
        return answer["revision"]

    def upload(self, numbers, build=build_item):
        for first in numbers[::ITEMS_PER_CALL]:
            self.put(map(build, range(first, first + ITEMS_PER_CALL)))

    def recommend(self, **request):
        answer = require(f"{self.edge}/v1/recommendations", "POST", request, self.key)
        return [ranked["item"] for ranked in answer["items"]]

    def find_similar(self, number, lowest=0, highest=1e9):
        numbers = {"attributes": {"n": {"min": lowest, "max": highest}}}
        return self.recommend(row="similar", context={"item": f"i{number}"}, filter=numbers)

    def count_items(self):
        count, after = 0, ""
        while after is not None:
            page = require(f"{self.edge}/v1/items?after_item={after}", token=self.key)
            count, after = count + len(page["items"]), page.get("next")
        return count

    def wait_for_files(self):
        def list_files():
            files = [*self.shop.rglob("generations/*.index"), *self.shop.rglob("items.texts")]
            return {file.suffix for file in files} == {".index", ".texts"} and files

        return eventually(list_files, BUILD_SECONDS_MAX)

    def check_answers(self):
        self.assertEqual(self.count_items(), ITEM_COUNT)
        for number in range(0, ITEM_COUNT, 998):
            self.assertEqual(self.find_similar(number)[0], f"i{number + 1}")
        self.assertEqual(self.find_similar(2, 777, 777), ["i777"])
        self.assertEqual(self.find_similar(2, -2, -1), [])
        found = self.recommend(context={"query": build_item(4)["title"]})
        self.assertEqual(set(found[:2]), {"i4", "i5"})

    def test_kills_and_damaged_indexes_change_no_answer(self):
        self.upload(range(10_000))
        with ThreadPoolExecutor() as pool:
            upload = pool.submit(self.upload, range(10_000, ITEM_COUNT))
            eventually(lambda: call(f"{self.edge}/v1/items/i11000", token=self.key)[0] == 200)
            self.serve.kill()
            self.assertIsNotNone(upload.exception(), "the upload ended before the kill")
        self.start()
        self.assertGreaterEqual(self.count_items(), 11_000)

        # The node builds the vector index right after it has saved the texts.
        self.upload(range(10_000, ITEM_COUNT))
        eventually(lambda: list(self.shop.rglob("items.texts")), BUILD_SECONDS_MAX)
        self.restart()
        self.check_answers()

        for spoil in (lambda data: data[:-999] + b"?" * 9 + data[-990:], lambda data: data[:5000]):
            eventually(lambda: "merged the index" in self.serve.log.read_text(), BUILD_SECONDS_MAX)
            files = self.wait_for_files()
            self.serve.kill()
            for file in filter(lambda file: file.exists(), files):
                file.write_bytes(spoil(file.read_bytes()))
            self.start()
            self.assertEqual(self.serve.log.read_text().count("built again"), 2)
            self.check_answers()

    def test_many_equal_embeddings_hide_no_twin(self):
        def build_copy(number):
            return {"item": f"i{number}", "vector": [1] * 16, "attributes": {"n": number}}

        self.upload(range(1_000))
        self.upload(range(1_000, 101_000), build_copy)
        eventually(lambda: "rows: 101000" in self.serve.log.read_text(), BUILD_SECONDS_MAX)
        for number in range(0, 1_000, 50):
            self.assertEqual(self.find_similar(number)[0], f"i{number + 1}")
        copies = self.find_similar(5_000)
        self.assertTrue(copies and all(int(item[1:]) >= 1_000 for item in copies), copies)
        self.assertEqual(self.find_similar(5_000, 99_999, 99_999), ["i99999"])

    def test_an_upload_that_equals_the_stored_item_never_hides_a_later_one(self):
        old, new = ({"item": "lamp", "title": title} for title in ("Old", "New"))
        with ThreadPoolExecutor() as pool:
            for _ in range(50):
                self.put([old])
                list(pool.map(self.put, [[old], [new]]))
                for item in (old, new, new):
                    self.put([item])
                    stored = require(f"{self.edge}/v1/items/lamp", token=self.key)
                    self.assertEqual(stored["title"], item["title"])
