"""The scenario that scenario_test.go describes."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor

import sett

P = "app/python/"
db = sett.Client()
pool = ThreadPoolExecutor(16)
stopped, ended = threading.Event(), threading.Event()


def repeat(step):
    count = 0
    while not stopped.is_set():
        step(count)
        count += 1
    return count


def store(job):
    return [{"incr": {"key": P.encode() + b"results/" + job.value}}]


counters = [pool.submit(repeat, lambda _: db.incr("app/counters/python")) for _ in range(8)]
producer = pool.submit(repeat, lambda n: db.enqueue(P + "queue", str(n)))
workers = [pool.submit(db.work, P + "queue", store, stop=ended) for _ in range(4)]
for copy in db.watch(P):
    if P + "stop" in copy.items and not stopped.is_set():
        stopped.set()
        report = {"increments": sum(counter.result() for counter in counters), "jobs": producer.result()}
        db.put("app/stopped/python", "")
    if P + "end" in copy.items:
        break
assert not any(worker.done() for worker in workers)
ended.set()
db.put("app/reports/python", json.dumps({**report, "copy": {key: item.text for key, item in copy.items.items()}}))
