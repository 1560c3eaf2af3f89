"""Tests the calls and the errors of the client."""

import os
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from time import sleep

import sett

db = sett.Client()
NODE, PROXY, DEAD = (os.environ[name] for name in ("SETT_ENDPOINTS", "PROXY", "DEAD"))
P = "app/py/"


class Calls(unittest.TestCase):
    @contextmanager
    def fails(self, code, reason=""):
        with self.assertRaises(sett.Error) as caught:
            yield
        error = caught.exception
        self.assertEqual((error.code, error.reason), (code, reason), error)
        self.assertEqual(error.maybe_applied, code == "outcome-unknown")

    def test_any_bytes(self):
        for key in (P.encode() + b"k/\xff\x00", P + "k//../a b+%2F&ü/"):
            revision = db.put(key, bytes(range(256)), content_type="x/y", if_revision=0)
            item = db.get(key)
            self.assertEqual((item.value, item.mod_revision, item.content_type), (bytes(range(256)), revision, "x/y"))
            self.assertEqual(list(db.list(P + "k/")), [item])
            with self.fails("precondition-failed"):
                db.put(key, "", if_revision=0)
            result = db.txn(when=[{"key": item.key, "value": {"eq": item.value}}], then=[{"get": {"key": key}}])
            self.assertEqual(result.results, [{"get": item}])
            db.put(key, "", if_revision=revision)
            self.assertEqual(db.get(key).value, b"")
            self.assertEqual([db.delete(item.key), db.delete(key), db.get(key)], [True, False, None])

    def test_list_has_one_revision(self):
        keys = [f"{P}list/{n:04}" for n in range(1500)]
        db.txn(then=[{"put": {"key": key, "value": ""}} for key in keys])
        items = db.list(P + "list/")
        first = next(items)
        db.txn(then=[{"delete": {"prefix": P + "list/"}}])
        self.assertEqual([item.key for item in (first, *items)], keys)

    def test_counter_and_update(self):
        self.assertEqual(db.incr(P + "n", 5, max=5, ttl=3600), 5)
        with self.fails("conflict", "out-of-bounds"):
            db.incr(P + "n", max=5)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: db.update(P + "u", lambda old: (old or b"") + b"x"), range(12)))
        self.assertEqual(db.get(P + "u").text, "x" * 12)

    def test_watch(self):
        db.put(P + "w/a", "1")
        copies = db.watch(P + "w/")
        first = next(copies)
        result = db.txn(then=[{"delete": {"key": P + "w/a"}}, {"put": {"key": P + "w/b", "value": b"\xff"}}])
        self.assertEqual(next(copies), sett.Copy(result.revision, {P + "w/b": db.get(P + "w/b")}))
        self.assertEqual(list(first.items), [P + "w/a"])

    def test_lock(self):
        with db.lock(P + "lock", ttl=120) as first:
            with self.fails("conflict", "lock-held"), db.lock(P + "lock", ttl=120, wait=0):
                pass
            self.assertTrue(db.txn(when=[first.condition]).succeeded)
        self.assertFalse(first.held or db.txn(when=[first.condition]).succeeded)
        with db.elect(P + "lock", "me", ttl=120) as second:
            self.assertEqual((db.leader(P + "lock"), second.fence > first.fence), (b"me", True))
        self.assertIsNone(db.leader(P + "lock"))

    def test_lost_lock(self):
        with self.assertRaises(sett.Error), db.lock(P + "lost", ttl=3) as lock:
            db.delete(lock.key)
            while lock.held:
                sleep(0.05)

    def test_failed_job_returns_and_dies(self):
        stop, attempts = threading.Event(), []

        def fail(job):
            attempts.append((job.value, job.attempt))
            if job.attempt == 2:
                stop.set()
            return [{"unknown": {}}] if job.attempt == 1 else 1 / 0

        job = db.enqueue(P + "q", b"\xff")
        with self.assertLogs("sett"):
            db.work(P + "q", fail, ttl=120, attempts=2, stop=stop)
        self.assertEqual(attempts, [(b"\xff", 1), (b"\xff", 2)])
        self.assertIn("ZeroDivisionError", db.get(f"{P}q/_fail/{job}").text)

    # These calls would outlast the test if they were retried until their deadline.
    def test_final_errors(self):
        for code, options in [
            ("unauthenticated", {"token": "wrong"}),
            ("bad-endpoint", {"cacert": os.environ["OTHER_CA"]}),
            ("invalid-argument", {"endpoints": NODE.replace("https", "http")}),
            ("bad-endpoint", {"endpoints": PROXY.replace("http", "https")}),
            ("bad-endpoint", {"endpoints": NODE + "/path"}),
            ("bad-endpoint", {"endpoints": PROXY + "/missing"}),
        ]:
            with self.subTest(options), self.fails(code):
                sett.Client(timeout=480, **options).delete(P + "none")
        with self.fails("bad-endpoint"):
            sett.Client(PROXY + "/login", timeout=480).get(P + "none")
        with self.fails("forbidden"):
            db.work("other", print)
        with self.fails("invalid-argument"):
            db.delete("")

    def test_outcomes(self):
        self.assertEqual(sett.Client(PROXY + "/lossy").incr(P + "once"), 1)
        others = [DEAD, PROXY + "/gateway", PROXY + "/standby", PROXY + "/missing"]
        self.assertEqual(sett.Client([*others, NODE.removeprefix("https://")]).incr(P + "once"), 2)
        with self.fails("not-ready"):
            sett.Client(DEAD, timeout=0.2).incr(P + "once")
        with self.fails("not-ready"):
            sett.Client(PROXY + "/hung", timeout=0.2).get(P + "once")
        with self.fails("outcome-unknown"):  # the rejection says nothing about the attempt before it
            sett.Client([PROXY + "/gateway", NODE], token="wrong").incr(P + "once")


unittest.main(warnings="ignore")
