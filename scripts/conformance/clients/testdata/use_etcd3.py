"""Uses keys, transactions, watches, leases and locks through python-etcd3, which speaks gRPC."""
import sys

import etcd3


def main(host: str, port: str) -> None:
    c = etcd3.client(host, int(port))
    events, cancel = c.watch_prefix("k/")
    lease = c.lease(600)
    c.put("k/a", "1", lease=lease)
    assert c.replace("k/a", "1", "2") and not c.replace("k/a", "1", "3")
    c.put("k/b", "0", lease=lease)
    assert [v for v, _ in c.get_prefix("k/", sort_order="ascend", sort_target="value")] == [b"0", b"2"]
    assert lease.refresh()[0].TTL == 600 and list(lease.keys) == [b"k/b"]
    lease.revoke()
    assert [type(next(events)).__name__ for _ in range(4)] == ["PutEvent"] * 3 + ["DeleteEvent"]
    cancel()
    with c.lock("l", ttl=600) as lock:
        assert lock.is_acquired()
    assert c.status().leader.id == next(c.members).id


main(*sys.argv[1:])
