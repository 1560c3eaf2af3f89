"""Campaigns in the election "scheduler" as $NAME. While it leads, it writes the key "schedule" every second."""

import json
import os
import time

from call import call

name = os.environ["NAME"]
lease = json.loads(call("POST", "/v1/leases", '{"ttl":"15s"}'))["id"]


def renew() -> None:
    call("POST", f"/v1/leases/{lease}/renew")


# Each request waits only briefly, because the lease needs its renewals meanwhile.
held = ""
while not held:
    renew()
    held = call("POST", f"/v1/elections/scheduler?lease={lease}&timeout=3s", name, expect=["lock-held", "not-holder"])

txn = {"if": [json.loads(held)], "then": [{"put": {"key": "schedule", "value": name}}]}
while True:
    renew()
    response = json.loads(call("POST", "/v1/txn", json.dumps(txn)))
    if not response["succeeded"]:
        raise RuntimeError("lost the leadership")
    time.sleep(1)
