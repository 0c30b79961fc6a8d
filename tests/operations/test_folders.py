"""A power cut must not lose a folder whose files were synced."""

import re
import tempfile
import unittest
from pathlib import Path

from harness import PROGRAM, start_dev

CREATED = re.compile(r'mkdir(?:at)?\((?:AT_FDCWD[^,]*, )?"([^"]+)"')
SYNCED = re.compile(r"fsync\(\d+<([^>]+)>")


class Folders(unittest.TestCase):
    def test_the_name_of_every_new_folder_is_synced(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        trace = ["strace", "--daemonize", "--follow-forks", "--seccomp-bpf", "--successful-only"]
        trace += ["--decode-fds", "--trace=/^mkdir,fsync", "--output", root / "calls"]
        flags = ["--data", "none", "--dir", root / "new/state"]
        start_dev(root / "log", *flags, launch=[*trace, PROGRAM]).stop()
        created, unsynced = set(), set()
        for line in (root / "calls").read_text().splitlines():
            if found := CREATED.search(line):
                created.add(Path(found[1]))
                unsynced.add(Path(found[1]))
            elif found := SYNCED.search(line):
                unsynced -= {folder for folder in unsynced if folder.parent == Path(found[1])}
        self.assertLessEqual({"buffer", "keys", "identity"}, {folder.name for folder in created})
        # No file of sled is synced. A start rebuilds a lost layer from the snapshot and the log.
        self.assertEqual({path for path in unsynced if "/data/state/" not in f"{path}/"}, set())
