"""Uses keys, transactions, watches, leases and locks through etcd3gw, which speaks to the JSON gateway."""
import sys

import etcd3gw


def main(host: str, port: str) -> None:
    c = etcd3gw.Etcd3Client(host, int(port), api_path="/v3/")
    lease = c.lease(600)
    assert c.create("k/a", "1") and not c.create("k/a", "2")
    assert c.replace("k/a", "1", "2") and c.get("k/a") == [b"2"]
    c.put("k/b", "0", lease=lease)
    assert lease.refresh() == 600 and lease.keys() == [b"k/b"]
    lease.revoke()
    assert [v for v, _ in c.get_prefix("k/")] == [b"2"]
    events, cancel = c.watch_prefix("k/", start_revision=1)
    assert [next(events).get("type", "PUT") for _ in range(4)] == ["PUT"] * 3 + ["DELETE"]
    cancel()
    with c.lock("l", ttl=600) as lock:
        assert lock.is_acquired()
    assert len(c.members()) == 1


main(*sys.argv[1:])
