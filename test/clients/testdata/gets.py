"""Reads a key so many times in one of three ways, and prints the gets a second."""

import os
import ssl
import sys
import time
from urllib.request import Request, urlopen

import sett


def client():
    db = sett.Client()
    return lambda: db.get("app/key").value


def plain():
    tls = ssl.create_default_context(cafile=os.environ["SETT_CACERT"])
    login = {"Authorization": "Bearer " + os.environ["SETT_TOKEN"]}
    request = Request(os.environ["SETT_ENDPOINTS"] + "/v1/kv/app/key", headers=login)
    return lambda: urlopen(request, context=tls).read()


def etcd3gw():
    from etcd3gw.client import Etcd3Client
    host, port = os.environ["ETCD"].split(":")
    db = Etcd3Client(host, port, api_path="/v3/")
    db.put("app/key", "value")
    return lambda: db.get("app/key")[0]


get, count = {"client": client, "plain": plain, "etcd3gw": etcd3gw}[sys.argv[1]](), int(sys.argv[2])
began = time.perf_counter()
for _ in range(count):
    assert get() == b"value"
print(count / (time.perf_counter() - began))
