"""Doubles the number at the key "balance" under the lock "accounting"."""

import json

from call import call

lease = json.loads(call("POST", "/v1/leases", '{"ttl":"30s"}'))["id"]
try:
    held = json.loads(call("POST", f"/v1/locks/accounting?lease={lease}"))
    balance = int(call("GET", "/v1/kv/balance"))
    txn = {"if": [held], "then": [{"put": {"key": "balance", "value": str(2 * balance)}}]}
    response = json.loads(call("POST", "/v1/txn", json.dumps(txn)))
    if not response["succeeded"]:
        raise RuntimeError("lost the lock")
finally:
    call("DELETE", f"/v1/leases/{lease}")  # releases the lock
