"""An import publishes only what is meant for visitors, and links nothing against a refusal."""

import json
import subprocess

from harness import PROGRAM, Login, Process, call, eventually, require
from test_serve import ServeStory, find_free_port

PRODUCTS = """ID,SKU,Name,Published,Regular price,\
Attribute 1 name,Attribute 1 value(s),Attribute 1 visible
tee,tee-S,Tee,1,20,Margin,63%,0
cap,cap-S,Cap,1,9,Material,Wool,1
tent,tent-S,Secret Tent,-1,99,,,
"""


class Publication(ServeStory):
    def open_with_feed(self):
        self.start_serve("--location", "DE", "--port", find_free_port(8380))
        self.key = self.run_command("key", "create", "shop", "--scope", "recommend items:write")
        self.feed = self.run_command("key", "create", "feed", "--scope", "catalog:write")
        self.visitor = eventually(lambda: self.mint_token("anna"))
        eventually(lambda: call(f"{self.edge}/v1/items", token=self.feed)[0] == 200)

    def import_items(self, text, *flags, code=0):
        (file := self.root / "items").write_text(text)
        access = ["--router", self.edge, "--token", self.feed]
        return self.run_command("import", "items", file, *access, *flags, code=code)

    def read_as_visitor(self, item):
        """Returns an item's attributes, or `None` if it does not exist for a visitor."""
        status, text = call(f"{self.edge}/v1/items/{item}", token=self.visitor)
        return None if status == 404 else json.loads(text)["attributes"]

    def read_as_staff(self, path):
        return require(f"{self.edge}/v1/{path}", token=self.key)

    def test_a_margin_stays_private_until_a_request_names_it(self):
        self.open_with_feed()
        self.assertIn("These attributes are private: margin.", self.import_items(PRODUCTS))
        self.assertEqual(self.read_as_visitor("cap"), {"material": ["Wool"], "price": 9})
        stale = {"name": "Velo", "private_attributes": ["Material"]}
        require(f"{self.edge}/v1/shop", "PUT", stale, self.key)
        for item, price in [("tee", 20), ("cap", 9)]:
            self.assertEqual(self.read_as_visitor(item), {"price": price})

        publish = {"publish": ["material"]}
        require(f"{self.edge}/v1/attributes", "PATCH", publish, self.feed, status=403)
        for flags in (["--public", "Margin"], []):
            self.import_items(PRODUCTS, *flags)
            self.assertEqual(self.read_as_visitor("tee"), {"margin": ["63%"], "price": 20})

        before = [self.read_as_staff("items"), self.read_as_staff("attributes")]
        lines = [{"id": f"i{n}", "title": "Pot", "attributes": {f"a{n}": "x"}} for n in range(500)]
        self.assertRegex(self.import_items(json.dumps(lines), code=1), "no item was stored.*128")
        self.assertEqual([self.read_as_staff("items"), self.read_as_staff("attributes")], before)

    def test_no_stale_list_and_no_feed_publishes_what_staff_had_listed_before_an_import(self):
        self.open_with_feed()
        shop = f"{self.edge}/v1/shop"
        require(shop, "PUT", {"name": "Velo", "private_attributes": ["margin"]}, self.key)
        self.import_items("id,title,margin\ntee,Tee,63%\n", "--attribute", "margin")
        require(shop, "PUT", {"name": "Velo", "private_attributes": []}, self.key)
        publish = (f"{self.edge}/v1/attributes", "PATCH", {"publish": ["margin"]})
        self.assertEqual(call(*publish, self.feed)[0], 403)
        self.assertEqual(self.read_as_visitor("tee"), {})
        require(*publish, self.key)
        self.assertEqual(self.read_as_visitor("tee"), {"margin": "63%"})

    def test_drafts_and_hidden_items_stay_so_whatever_a_feed_says(self):
        self.open_with_feed()
        self.import_items(PRODUCTS)
        require(f"{self.edge}/v1/items/cap", "PATCH", {"hidden": True}, self.key)
        feed = "id,title,stock,release date,expiration date\n"
        feed += "tent,Secret Tent,5,2020-01-01,\ncap,Cap,5,2020-01-01,2999-01-01\n"
        self.import_items("id,title,status\ntee,Tee,private\ncap,Cap,public\n")
        for name in ("tent", "tent-S", "tee"):
            self.assertIsNone(self.read_as_visitor(name))
        for flags in ([], ["--replace"]):
            self.import_items(feed, *flags)
            self.assertIsNone(self.read_as_visitor("tent"))
            self.assertTrue(self.read_as_staff("items/cap")["hidden"])

        self.import_items(PRODUCTS.replace(",-1,", ",1,"))
        request = {"candidates": ["tee", "cap", "tent"]}
        items = require(f"{self.edge}/v1/recommendations", "POST", request)["items"]
        self.assertEqual({item["item"] for item in items}, {"tee", "tent"})

    def test_no_later_file_creates_a_private_record(self):
        self.open_with_feed()
        self.import_items("id,sku,title,status\ncap,C1,Cap,public\nvip,V1,Secret Deal,private\n")
        self.assertEqual(self.read_as_staff("items/V1")["item"], "vip")
        self.assertNotIn("Secret", json.dumps(self.read_as_staff("items")))
        self.import_items("id,title\nvip,Secret Deal\n")
        self.assertIsNone(self.read_as_visitor("vip"))
        require(f"{self.edge}/v1/items", "PUT", {"item": "vip", "title": "Secret Deal"}, self.feed)
        self.assertIsNone(self.read_as_visitor("vip"))
        self.import_items("id,title,status\nvip,Deal,public\n", "--replace")
        items = require(f"{self.edge}/v1/recommendations", "POST", {"candidates": ["vip"]})["items"]
        self.assertEqual([item["item"] for item in items], ["vip"])

    def test_neither_a_blank_date_nor_another_source_publishes_a_product(self):
        self.open_with_feed()
        products = "id,title,status,release date\ncap,Cap,public,2999-01-01\ntee,Tee,draft,\n"
        self.import_items(products)
        self.import_items("id,title,status\npot,Pot,public\nvip,Deal,private\n")
        feed = "id,title,release date\ncap,Cap,\nvip,Deal,\npot,Pot,2020-01-01\n"
        for flags in ([], ["--replace"], ["--hide-missing"]):
            self.import_items(feed, *flags)
        for flags in ([], ["--hide-missing"], ["--hide-missing"]):
            self.import_items("id,title\ntee,Tee\n", "--source", "partner", *flags)
        self.assertEqual([self.read_as_visitor(name) for name in ("cap", "tee", "vip")], [None] * 3)

        self.import_items("id,title,release date\ncap,Cap,2020-01-01\n")
        self.assertEqual(self.read_as_visitor("cap"), {})

    def test_a_full_export_without_a_status_publishes_its_own_draft_and_a_renamed_product(self):
        self.open_with_feed()
        flags = ["--source", "shop", "--hide-missing"]
        self.import_items("id,sku,title,status\ncap,C1,Cap,public\ntee,T1,Tee,draft\n", *flags)
        self.import_items("id,sku,title\nhat,C1,Hat\ntee,T1,Tee\n", *flags)
        self.assertEqual([self.read_as_visitor(name) for name in ("hat", "tee")], [{}, {}])

        for age, code, seen in [("adultish", 1, None), ("0", 0, {})]:
            self.import_items(f"id,title,min_age\nhat,Hat,0\ntee,Tee,{age}\n", *flags, code=code)
            self.assertEqual(self.read_as_visitor("tee"), seen)

    def test_an_exported_line_publishes_no_attribute_that_was_private(self):
        self.open_with_feed()
        line = {"item": "pot", "attributes": {"margin": "63%"}, "public_attributes": [""]}
        answer = require(f"{self.edge}/v1/items", "PUT", line, self.feed)
        self.assertIn("import items", answer["errors"][0]["error"])
        self.assertIsNone(self.read_as_visitor("pot"))
        self.import_items(json.dumps(line | {"title": "Pot"}))
        require(f"{self.edge}/v1/items", "PUT", line, self.feed)
        self.assertEqual(self.read_as_visitor("pot"), {})

    def kill_import(self, words, text, has_begun):
        (file := self.root / "large.csv").write_text(text)
        command = [PROGRAM, "import", *words, str(file)]
        process = Process(command, self.root / "import.log", cwd=self.shop)
        self.addCleanup(process.kill)
        eventually(has_begun)
        self.assertIsNone(process.child.poll(), "the file is too small to be cut off")
        process.kill()

    def test_an_import_that_is_killed_halfway_has_published_and_linked_nothing_wrong(self):
        self.open_with_feed()
        self.import_items("id,title,status\nlast,Tent,public\n")
        products = "id,title,status,price,margin\n"
        products += "".join(f"i{n},Pot,public,9,63%\n" for n in range(50_000))
        products += "last,Tent,private,9,1%\n"
        flags = ["--attribute", "margin"]
        self.kill_import(["items", *flags], products, lambda: self.read_as_visitor("i0"))
        self.assertEqual(self.read_as_visitor("i0"), {"price": 9})
        self.assertIsNone(self.read_as_visitor("last"))

        # Ann's withdrawal is the file's last line.
        self.key = self.run_command("key", "create", "app")
        orders = "user,item,consent\nann,i0,granted\nben,i0,granted\n"
        orders += "".join(f"user-{n},i0,granted\n" for n in range(50_000)) + "ann,i1,withdrawn\n"
        ann, ben = self.mint_token("ann"), self.mint_token("ben")

        def export(token):
            return require(f"{self.edge}/v1/me/export", token=token)

        def has_begun():
            return export(ben)["events"] and export(ann)["consent"]["consent"] != "none"

        self.kill_import(["events", "--home", "DE", "--age", "18+"], orders, has_begun)
        stored = export(ann)
        self.assertEqual((stored["consent"]["consent"], stored["events"]), ("withdrawn", []))


class Refusals(ServeStory):
    def setUp(self):
        super().setUp()
        self.flags = ["--location", "DE", "--port", find_free_port(8380)]
        self.serve = self.start_serve(*self.flags)
        self.open_shop()
        self.anna = eventually(lambda: self.mint_token("anna"))

    def test_a_blank_cell_or_a_switch_that_changes_to_a_refusal_ends_a_newer_permission(self):
        url = f"{self.edge}/v1/me/consent"
        grant = {"consent": "granted", "toggle": "on", "purposes": {"advertising": "on"}}

        def import_cells(cells):
            header = "user,item,time,consent,toggle,purposes.advertising"
            (file := self.root / "orders.csv").write_text(f"{header}\nanna,i1,2026-01-05,{cells}\n")
            self.run_command("import", "events", file, "--home", "DE", "--age", "18+")
            own = require(url, token=self.anna)
            return [own["consent"], own["toggle"], own["purposes"]["advertising"]]

        require(url, "PUT", grant, self.anna)
        self.assertEqual(import_cells(",on,"), ["granted", "on", "on"])
        self.assertEqual(import_cells("withdrawn,off,off"), ["withdrawn", "off", "off"])
        require(url, "PUT", grant, self.anna)
        self.assertEqual(import_cells("withdrawn,off,off"), ["granted", "on", "on"])
        self.assertEqual(import_cells("granted,on,"), ["granted", "on", "on"])
        self.assertEqual(import_cells("granted,off,off"), ["granted", "off", "off"])

    def test_only_its_owner_can_read_a_redirected_key_or_export(self):
        for words in (["key", "create", "app"], ["user", "export", "anna", "--home", "DE"]):
            with (file := self.root / words[0]).open("w") as output:
                file.chmod(0o644)
                subprocess.run([PROGRAM, *words], cwd=self.shop, stdout=output, check=True)
            self.assertEqual(file.stat().st_mode & 0o777, 0o600)

    def test_no_withdrawal_reports_success_while_it_may_miss_the_backend_s_user(self):
        login, url = Login(self.root), f"{self.edge}/v1/me/consent"
        require(url, "PUT", {"consent": "granted"}, self.anna)

        def restart_with(**settings):
            self.serve.kill()
            for file in self.shop.glob("**/*.toml"):
                if file.name in ("node.toml", "router.toml"):
                    lines = "".join(f'{name} = "{value}"\n' for name, value in settings.items())
                    head, _, rest = file.read_text().partition("\n[tokens]\n")
                    file.write_text(f"{head}\n[tokens]\n{lines}{rest}")
            self.serve = self.start_serve(*self.flags)
            eventually(lambda: call(url, token=login.mint("ben"))[0] == 200)

        restart_with(issuer=Login.ISSUER, jwks=login.jwks)
        require(url, "PUT", {"consent": "withdrawn"}, login.mint("ben"))
        for status, text in [
            call(url, "PUT", {"consent": "withdrawn"}, login.mint("anna")),
            call(f"{self.edge}/v1/me", "DELETE", token=login.mint("anna")),
        ]:
            self.assertEqual((status, "users_of" in text), (403, True), text)
        self.assertEqual(require(url, token=login.mint("anna"))["consent"], "withdrawn")

        restart_with(users_of="bailiwick")
        require(url, "PUT", {"consent": "withdrawn"}, login.mint("anna"))
        self.assertEqual(require(url, token=self.anna)["consent"], "withdrawn")
