"""A client for Sett, the replicated key-value store. It needs only the standard library of Python 3.9.

Keys and values may be any bytes, and text is stored as UTF-8. Values are returned as bytes, and keys as str. In a key
that is not UTF-8, surrogates stand for the other bytes, as in file names. All times are seconds.
"""

from __future__ import annotations

import ipaddress
import json
import logging
import math
import os
import random
import re
import ssl
import threading
import time
import uuid
from base64 import b64decode, b64encode
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from pathlib import Path
from typing import Any, Union
from urllib.parse import SplitResult, quote, urlencode, urlsplit

__all__ = ["Client", "Copy", "Data", "Error", "Item", "Job", "Json", "Lock", "TxnResult"]

Data = Union[str, bytes]
"""A key or a value."""

Json = Mapping[str, Any]
"""A condition or an operation of a transaction, as in the HTTP API. Keys and values in it may be bytes."""

_MAX_TIMEOUT = 8 * 60  # the cluster remembers an idempotency key for ten minutes
_WATCH_SILENCE = 30  # a node sends a line at least every 10 s
_LOCK_ROUND = 30  # one request waits so long for a lock; a node that hangs delays the waiter no longer
_TAKE_ROUND = 5  # the same for a job
_PEM = "-----BEGIN "
_TRANSIENT = ("no-leader", "not-ready", "overloaded", "timeout", "standby", "outcome-unknown")

_log = logging.getLogger("sett")


class Error(Exception):
    """A call has failed.

    code and reason are those of the HTTP API, such as "conflict" and "out-of-bounds". Without a node's response, code
    is "not-ready", or "bad-endpoint" if the certificate is wrong or the server is not Sett.

    If maybe_applied is true, the write may have been applied or may still be, and code is "outcome-unknown".
    Otherwise the call has changed nothing.
    """

    def __init__(self, message: str, code: str = "", reason: str = "") -> None:
        super().__init__(message)
        self.code = code
        self.reason = reason
        self.maybe_applied = code == "outcome-unknown"
        self._retry_after = 0


@dataclass(frozen=True)
class Item:
    """A key with its value. mod_revision is the revision of its last change, and version counts its writes."""

    key: str
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    content_type: str = ""

    @property
    def text(self) -> str:
        """The value, decoded as UTF-8."""
        return self.value.decode()


@dataclass(frozen=True)
class TxnResult:
    """Whether the conditions held, and the result of each operation as in the HTTP API, with an Item for each key."""

    succeeded: bool
    revision: int
    results: Sequence[Json]


@dataclass(frozen=True)
class Copy:
    """The keys of a prefix at one revision. Later changes don't touch it."""

    revision: int
    items: Mapping[str, Item]


@dataclass(frozen=True)
class Lock:
    """A lock or a leadership. Its fence is higher than that of every earlier holder."""

    key: str
    fence: int
    _keeper: _Keeper = field(repr=False)

    @property
    def held(self) -> bool:
        """Turns false for good before the lease can expire, and soon after somebody has deleted the claim."""
        return self._keeper.held()

    @property
    def condition(self) -> Json:
        """The condition with which a transaction requires that the lock is still held."""
        return {"key": self.key, "fence": self.fence}


@dataclass(frozen=True)
class Job:
    """A job that a worker has taken. attempt counts from 1."""

    id: str
    value: bytes
    attempt: int
    fence: int
    _keeper: _Keeper = field(repr=False)

    @property
    def held(self) -> bool:
        """Turns false for good before the claim can expire. Another worker may then get the job."""
        return self._keeper.held()


class Client:
    """A client of one cluster. Threads may share it, and it survives a fork. A with statement closes it.

    An argument that is None comes from the variable that the command sett reads:

        endpoints  SETT_ENDPOINTS                 URLs of nodes; by default 127.0.0.1:8080
        token      SETT_TOKEN or SETT_TOKEN_FILE
        cacert     SETT_CACERT                    the CA certificates, as a file or in PEM; by default the system's
        cert, key  SETT_CERT, SETT_KEY            the files of a client certificate
        timeout    SETT_TIMEOUT                   the deadline of a call; 10 s by default, and 8 minutes at most

    An endpoint without a scheme means https if there is a certificate, or if the token would leave this machine.
    Without a port either, it means 8080. The client reads no contexts, and uses no HTTP proxy. A wrong setting raises
    ValueError or OSError.

    A call tries all endpoints until its deadline, and a write is applied at most once. A failure raises Error.
    """

    def __init__(
        self, endpoints: str | Sequence[str] | None = None, *, token: str | None = None, cacert: str | None = None,
        cert: str | None = None, key: str | None = None, timeout: float | None = None,
    ) -> None:
        token = _env_token() if token is None else token.strip()
        if not re.fullmatch("[!-~]*", token):
            raise ValueError("the token has characters other than visible ASCII")
        cacert = _env("CACERT") if cacert is None else cacert
        cert = _env("CERT") if cert is None else cert
        key = _env("KEY") if key is None else key
        if bool(cert) != bool(key) or _PEM in cert + key:
            raise ValueError("cert and key (SETT_CERT, SETT_KEY) must name files: give both, or neither")
        endpoints = _env_endpoints() if endpoints is None else endpoints
        texts = re.findall(r'[^\s,"]+', endpoints) if isinstance(endpoints, str) else endpoints
        urls = [_parse_endpoint(text, tls=bool(cacert or cert), login=bool(token)) for text in texts]
        if not urls:
            raise ValueError("the list of endpoints is empty (is a shell variable unset?)")
        self._timeout = _env_timeout() if timeout is None else timeout
        if not 0 < self._timeout <= _MAX_TIMEOUT:
            raise ValueError(f"the timeout must be positive and at most {_MAX_TIMEOUT} s, not {self._timeout}")
        tls = None
        if any(url.scheme == "https" for url in urls):
            cafile, cadata = (None, cacert) if _PEM in cacert else (cacert or None, None)
            tls = ssl.create_default_context(cafile=cafile, cadata=cadata)
            if cert:
                tls.load_cert_chain(cert, key)
        self._nodes = [_Node(url, tls, token) for url in urls]
        self._first = 0  # the index of the node that a call tries first

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections."""
        for node in self._nodes:
            node.close()

    def get(self, key: Data) -> Item | None:
        """Returns a key, or None if it is absent. It sees every write that was acknowledged before the call."""
        try:
            return _item(self._call(_Request("GET", "/v1/kv", {"key": _bytes(key)}, write=False)).json())
        except Error as error:
            if error.code != "not-found":
                raise
            return None

    def put(
        self, key: Data, value: Data, *, ttl: float | None = None, content_type: str = "",
        if_revision: int | None = None,
    ) -> int:
        """Stores a value, and returns its revision. The key expires after ttl, or never.

        With if_revision, the key must have that mod_revision, or be absent for 0. Otherwise the error has the code
        "precondition-failed".
        """
        headers = {"Content-Type": content_type} if content_type else {}
        if if_revision is not None:
            headers.update({"If-Match": f'"{if_revision}"'} if if_revision else {"If-None-Match": "*"})
        request = _Request("PUT", "/v1/kv", {"key": _bytes(key), "ttl": _duration(ttl)}, _bytes(value), headers)
        return int(self._call(request).http.headers["Sett-Revision"])

    def delete(self, key: Data) -> bool:
        """Deletes a key, and reports whether it existed. A transaction can delete a prefix."""
        try:
            self._call(_Request("DELETE", "/v1/kv", {"key": _bytes(key)}))
        except Error as error:
            if error.code != "not-found":
                raise
            return False
        return True

    def incr(
        self, key: Data, by: int = 1, *, min: int | None = None, max: int | None = None, ttl: float | None = None,
    ) -> int:
        """Adds to a 64-bit counter that begins at 0, and returns the sum. ttl applies only if it creates the key.

        A sum below min or above max changes nothing, and the error has the reason "out-of-bounds".
        """
        query = {"key": _bytes(key), "op": "incr", "by": by, "min": min, "max": max, "ttl": _duration(ttl)}
        return int(self._call(_Request("POST", "/v1/kv", query, headers={"Accept": "*/*"})).body)

    def list(self, prefix: Data) -> Iterator[Item]:
        """Yields the keys with a prefix, in the order of their bytes and at one revision. Each page is one call."""
        after = None
        while True:
            query = {"prefix": _bytes(prefix), "after": after}
            page = self._call(_Request("GET", "/v1/kv", query, write=False)).json()
            yield from map(_item, page["items"])
            if not page["more"]:
                return
            after = page["next"]

    def txn(self, *, when: Sequence[Json] = (), then: Sequence[Json] = (), otherwise: Sequence[Json] = ()) -> TxnResult:
        """Executes then at one revision if all conditions of when hold, and else otherwise. Check succeeded."""
        body = json.dumps(_encode({"if": when, "then": then, "else": otherwise})).encode()
        write = any(op.keys() - {"get", "range"} for op in (*then, *otherwise))
        result = self._call(_Request("POST", "/v1/txn", body=body, write=write)).json()
        return TxnResult(result["succeeded"], result["revision"], _with_items(result.get("results", [])))

    def update(self, key: Data, change: Callable[[bytes | None], Data], *, ttl: float | None = None) -> bytes:
        """Replaces a value by change(value), and returns the new one. value is None if the key is absent.

        After a conflict it calls change again, so change must have no other effect. The retries end with the code
        "conflict", after the timeout and five runs at least. The content type stays, and ttl is as in put.
        """
        deadline, runs = time.monotonic() + self._timeout, 0
        while runs < 5 or time.monotonic() < deadline:
            read = self.txn(then=[{"get": {"key": key}}])
            old: Item | None = read.results[0]["get"]
            value = _bytes(change(old.value if old else None))
            unchanged = {"key": key, "mod_revision": old.mod_revision if old else 0}
            put = {"key": key, "value": value, "ttl": _duration(ttl), "content_type": old.content_type if old else None}
            # A restore can bring another value with the same mod_revision. This read of the past then fails.
            past = {"start": key, "end": _bytes(key) + b"\0", "revision": read.revision, "count_only": True}
            try:
                if self.txn(when=[unchanged], then=[{"put": put}, {"range": past}]).succeeded:
                    return value
            except Error as error:
                if error.code != "compacted" and error.reason != "future-revision":
                    raise
            runs += 1
            time.sleep(random.uniform(0, 0.002 * 2 ** min(runs, 8)))
        raise Error(f"the key {key!r} has changed before each of {runs} writes: allow more time", "conflict")

    def watch(self, prefix: Data) -> Iterator[Copy]:
        """Yields a copy of the keys with a prefix, and a new one after each revision that changes them.

        A copy never has a part of a transaction. Once the watch has begun, it outlasts outages, compactions and
        restores. It raises only an error that no retry can fix, such as that of a revoked token.
        """
        items: dict[str, Item] = {}
        position, begun = "", False
        while True:
            headers = {"Accept": "application/x-ndjson", **({"Last-Event-ID": position} if position else {})}
            query = {"prefix": _bytes(prefix), "initial": 1}
            try:
                response = self._call(_Request("GET", "/v1/watch", query, headers=headers, write=False, stream=True))
                begun = True
                with closing(response.connection), response.http as lines:
                    for event in map(_parse, lines):
                        kind = event["type"]
                        if kind == "reset":
                            items, position = {}, ""
                        elif kind == "put":
                            items[event["key"]] = _item(event)
                        elif kind in ("delete", "expire"):
                            items.pop(event["key"], None)  # an incomplete revision comes again
                        complete = kind == "synced" or event.get("last")
                        if complete or kind == "progress":
                            position = f"{event['revision']}@{lines.headers['Sett-Cluster']}"
                        if complete:
                            yield Copy(event["revision"], items.copy())
            except Error as error:
                if not begun or error.code not in _TRANSIENT:
                    raise
                _log.warning("the watch of %r is retried: %s", prefix, error)
            except (OSError, HTTPException, json.JSONDecodeError, UnicodeDecodeError) as error:
                _log.info("the watch of %r has broken off: %s", prefix, error)
            self._first = (self._first + 1) % len(self._nodes)
            time.sleep(random.uniform(0.05, 0.25))

    def lock(self, name: Data, *, ttl: float = 10, wait: float = math.inf) -> AbstractContextManager[Lock]:
        """Holds a lock during a with statement. If this process dies, the lock is free after ttl.

        After wait without the lock, the error has the reason "lock-held"; 0 only tries. A waiter goes to the end of
        the queue every 30 s. The lock is not reentrant. If it was lost, the end of the statement raises an error with
        the reason "not-holder". That takes no write back, so guard each with Lock.condition.
        """
        return self._claim(_named("locks", name), b"", ttl, wait)

    def elect(
        self, name: Data, value: Data, *, ttl: float = 10, wait: float = math.inf,
    ) -> AbstractContextManager[Lock]:
        """Is like lock, for the leadership of an election. Others get value from leader."""
        return self._claim(_named("elections", name), _bytes(value), ttl, wait)

    def leader(self, name: Data) -> bytes | None:
        """Returns the value of the leader of an election, or None if it has no leader."""
        try:
            return _bytes(self._call(_Request("GET", _named("elections", name), write=False)).json().get("value", ""))
        except Error as error:
            if error.reason != "vacant":
                raise
            return None

    def enqueue(self, queue: Data, value: Data, *, delay: float | None = None) -> str:
        """Adds a job to a queue, and returns its id. No worker gets it before delay has passed."""
        request = _Request("POST", _named("queues", queue) + "/add", {"delay": _duration(delay)}, _bytes(value))
        return str(self._call(request).json()["id"])

    def work(
        self, queue: Data, do: Callable[[Job], Sequence[Json] | None], *, ttl: float = 30, attempts: int = 20,
        stop: threading.Event | None = None,
    ) -> None:
        """Calls do for one job after the other, and keeps each job for as long as do runs.

        do may return operations. They are executed together with the job's deletion, so exactly once. Other effects of
        do can repeat. If do raises an exception, the job returns after a delay that doubles from 1 s to 10 minutes.
        After so many attempts it is dead. If this process dies, its job returns after ttl.

        Once stop is set, work ends its job or its wait of 5 s, and returns. It outlasts outages, and reports them and
        failed jobs to the logger "sett". It raises only an error that no retry can fix.
        """
        if ttl < 1 or attempts < 1:
            raise ValueError(f"ttl and attempts must be at least 1, not {ttl} and {attempts}")
        path, stop = _named("queues", queue), stop or threading.Event()
        take = _Request("POST", path + "/take", {"ttl": _duration(ttl), "attempts": attempts}, wait=_TAKE_ROUND)
        while not stop.is_set():
            try:
                sent = time.monotonic()
                response = self._call(take)
                if response.body:
                    _Attempt(self, path, response.json(), ttl).run(do, sent, attempts)
            except Error as error:
                if error.code not in _TRANSIENT and error.reason != "not-holder":
                    raise
                _log.warning("the worker of %r goes on after an error: %s", queue, error)
                stop.wait(0.5)

    @contextmanager
    def _claim(self, path: str, value: bytes, ttl: float, wait: float) -> Iterator[Lock]:
        """Each claim has a lease of its own, so a late copy of a request can't affect a later claim."""
        sent = time.monotonic()
        grant = json.dumps({"ttl": _duration(ttl)}).encode()
        lease = self._call(_Request("POST", "/v1/leases", body=grant)).json()["id"]
        lock: Lock | None = None

        def renew(timeout: float) -> None:
            self._call(_Request("POST", f"/v1/leases/{lease}/renew", write=False), timeout)
            if lock and self._is_deleted(lock, timeout / 2):
                raise Error("the claim was deleted", "conflict", "not-holder")

        try:
            with closing(_Keeper(renew, ttl, sent)) as keeper:
                claim = self._acquire(_Request("POST", path, {"lease": lease}, value), keeper, sent + wait)
                lock = Lock(claim["key"], claim["fence"], keeper)
                keeper.check()
                yield lock
                keeper.check()
        finally:
            try:
                self._call(_Request("DELETE", f"/v1/leases/{lease}"))
            except Error as error:
                if error.code != "not-found":
                    _log.warning("the lease %s is left to expire: %s", lease, error)

    def _acquire(self, request: _Request, keeper: _Keeper, deadline: float) -> Json:
        while True:
            request.wait = min(max(deadline - time.monotonic(), 0), _LOCK_ROUND)
            try:
                return self._call(request).json()
            except Error as error:
                again = error.code in _TRANSIENT or error.reason in ("lock-held", "not-holder")
                if not again or time.monotonic() >= deadline:
                    raise
            keeper.check()

    def _is_deleted(self, lock: Lock, timeout: float) -> bool:
        """Returns false if it can't tell, as without the permission to read the claim."""
        try:
            claim = self._call(_Request("GET", "/v1/kv", {"key": lock.key}, write=False), timeout).json()
        except Error as error:
            return error.code == "not-found"
        return bool(claim["create_revision"] != lock.fence)

    def _call(self, request: _Request, timeout: float = math.inf) -> _Response:
        """Tries the nodes in rounds. All attempts of a write have one idempotency key, so it is applied once."""
        timeout, wait = min(timeout, self._timeout), request.wait or 0
        deadline = time.monotonic() + wait + timeout
        once = {"Idempotency-Key": uuid.uuid4().hex} if request.write else {}
        errors: dict[_Node, Error] = {}
        unknown, pause, count = False, 0.05, len(self._nodes)
        while True:
            first = self._first
            for index in [(first + n) % count for n in range(count)]:
                node, left = self._nodes[index], deadline - time.monotonic()
                if errors and left < min(timeout / 4, 0.25):  # a response would come too late
                    raise _summary([*errors.values()], unknown)
                # A node that hangs must not use up all the time.
                limit = min(wait + timeout / 2, left) if count > 1 else left
                try:
                    response = node.send(request, once, max(limit, 0.001))
                    self._first = index
                    return response
                except Error as error:
                    if error.code not in (*_TRANSIENT, "bad-endpoint"):
                        # These codes are stored under the idempotency key, so they hold for all attempts.
                        stored = ("not-found", "conflict", "precondition-failed", "quota-exceeded")
                        raise _summary([error], unknown and error.code not in stored) from None
                    errors[node], unknown = error, unknown or error.maybe_applied
                    self._first = (index + 1) % count
            if all(error.code == "bad-endpoint" for error in errors.values()):
                raise _summary([*errors.values()], unknown)
            delay = max(random.uniform(pause / 2, pause), min(error._retry_after for error in errors.values()))
            time.sleep(max(min(delay, deadline - time.monotonic()), 0))
            pause = min(2 * pause, 1)


class _Attempt:
    """The work on one job that was taken."""

    def __init__(self, client: Client, path: str, taken: Json, ttl: float) -> None:
        self.client, self.path, self.taken, self.ttl = client, path, taken, ttl

    def post(self, action: str, timeout: float = math.inf, **query: object) -> None:
        query.update(id=self.taken["id"], fence=self.taken["fence"])
        self.client._call(_Request("POST", f"{self.path}/{action}", query), timeout)

    def run(self, do: Callable[[Job], Sequence[Json] | None], sent: float, attempts: int) -> None:
        taken = self.taken
        keeper = _Keeper(lambda timeout: self.post("extend", timeout, ttl=_duration(self.ttl)), self.ttl, sent)
        with closing(keeper):
            job = Job(taken["id"], _bytes(taken.get("value", "")), taken["attempt"], taken["fence"], keeper)
            try:
                finished = self.finish(job, do(job) or ())
            except Exception as failure:
                _log.warning("attempt %d of the job %r has failed", job.attempt, job.id, exc_info=True)
                self.give_back(job, failure, attempts)
            else:
                if not finished:
                    _log.warning("the job %r is lost, or the response to its end is", job.id)

    def finish(self, job: Job, results: Sequence[Json]) -> bool:
        """Retries while the job is held. The fence makes that safe. It raises if the cluster rejects the results."""
        key, claim = self.taken["key"], self.taken["claim"]
        while True:
            try:
                if not results:
                    self.post("finish")
                    return True
                when = [{"key": claim, "fence": job.fence}, {"key": key, "mod_revision": job.fence}]
                then = [{"delete": {"key": key}}, {"delete": {"key": claim}}, *results]
                return self.client.txn(when=when, then=then).succeeded
            except Error as error:
                if error.code not in _TRANSIENT and error.reason != "not-holder":
                    raise
                if error.reason == "not-holder" or not job.held:
                    return False

    def give_back(self, job: Job, failure: Exception, attempts: int) -> None:
        if job.attempt >= attempts and job.held:
            with suppress(Error):  # a quota may have no space for the dead job
                self.post("release", dead=1, reason=repr(failure).encode(errors="replace").decode()[:256])
                return
        delay = min(2 ** (job.attempt - 1), 600) * random.uniform(0.5, 1)
        self.post("release", delay=_duration(delay))


class _Keeper:
    """Renews a lease or the claim of a job in a thread, until it is closed.

    It counts the time to live from the moment at which it sent the last successful renewal. So the holder knows of
    the end before the cluster lets it expire.
    """

    def __init__(self, renew: Callable[[float], None], ttl: float, sent: float) -> None:
        self.renew, self.ttl, self.sent = renew, ttl, sent
        self.ended = threading.Event()
        self.cause = "it could not be renewed in time"
        if time.monotonic() - sent > ttl / 3:  # the request has waited, so its time says too little
            self.sent = time.monotonic()
            renew(ttl / 3)
        threading.Thread(target=self.run, name="sett-keeper", daemon=True).start()

    def held(self) -> bool:
        if time.monotonic() >= self.sent + 0.99 * self.ttl:  # the cluster's clock may run faster
            self.ended.set()
        return not self.ended.is_set()

    def check(self) -> None:
        if not self.held():
            raise Error(f"the lock is lost: {self.cause}", "conflict", "not-holder")

    def run(self) -> None:
        while not self.ended.wait(max(self.sent + self.ttl / 3 - time.monotonic(), 0.05)) and self.held():
            sent = time.monotonic()
            try:
                self.renew(self.ttl / 3)
                self.sent = sent
            except Error as error:
                if error.code not in _TRANSIENT:
                    self.cause = str(error)
                    self.close()

    def close(self) -> None:
        self.ended.set()


@dataclass
class _Request:
    method: str
    path: str
    query: Mapping[str, object] = field(default_factory=dict)  # None leaves a parameter out
    body: bytes | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    write: bool = True
    stream: bool = False  # the caller reads the body of a success, and closes the connection
    wait: float | None = None  # for a lock or a job, in addition to the timeout

    def target(self, limit: float) -> str:
        """Asks the node to respond a little before limit, because its response tells whether a write was applied."""
        timeout = limit - min(limit / 4, 0.25)
        if self.wait is not None:
            timeout = min(timeout, self.wait)
        query = {name: value for name, value in self.query.items() if value is not None}
        return self.path + "?" + urlencode({**query, "timeout": _duration(timeout)}, errors="surrogateescape")


@dataclass
class _Response:
    connection: HTTPConnection
    http: HTTPResponse
    body: bytes

    def json(self) -> Json:
        return _parse(self.body)


class _Node:
    """An endpoint with its idle connections."""

    def __init__(self, url: SplitResult, tls: ssl.SSLContext | None, token: str) -> None:
        self.url, self.tls = url, tls
        self.headers = {"Accept": "application/json", **({"Authorization": "Bearer " + token} if token else {})}
        self.pools: dict[int, deque[HTTPConnection]] = {}

    def idle(self) -> deque[HTTPConnection]:
        """After a fork, the child must not use the connections of its parent."""
        return self.pools.setdefault(os.getpid(), deque())

    def close(self) -> None:
        with suppress(IndexError):
            while True:
                self.idle().pop().close()

    def connection(self, limit: float) -> HTTPConnection:
        with suppress(IndexError):
            return self.idle().pop()
        if self.url.scheme == "https":
            return HTTPSConnection(self.url.netloc, timeout=limit, context=self.tls)
        return HTTPConnection(self.url.netloc, timeout=limit)

    def send(self, request: _Request, once: Mapping[str, str], limit: float) -> _Response:
        """Makes one attempt of at most limit seconds."""
        deadline = time.monotonic() + limit
        connection, sent = self.connection(limit), False
        try:
            if connection.sock is None:
                connection.connect()
            socket, left = connection.sock, max(deadline - time.monotonic(), 0.001)
            assert socket is not None
            socket.settimeout(left)
            sent = True
            with suppress(ConnectionError, ssl.SSLEOFError):  # a node may respond before it has read the body
                headers = {**self.headers, **request.headers, **once}
                connection.request(request.method, self.url.path + request.target(left), request.body, headers)
            http = connection.getresponse()
            succeeded = http.status < 300 and "Sett-Node" in http.headers
            if succeeded and request.stream:
                socket.settimeout(_WATCH_SILENCE)
                return _Response(connection, http, b"")
            body = http.read() if succeeded else http.read(1 << 16)  # another server's body may never end
        except (OSError, HTTPException) as error:
            connection.close()
            self.close()  # the idle connections are likely broken too
            raise self.transport_error(error, sent and request.write) from error
        if http.isclosed() and connection.sock is not None:
            self.idle().append(connection)
        else:
            connection.close()
        if not succeeded:
            raise self.response_error(http, body, request.write)
        return _Response(connection, http, body)

    def transport_error(self, error: Exception, written: bool) -> Error:
        cause = f"{self.url.geturl()}: {str(error) or type(error).__name__}"
        if isinstance(error, ssl.SSLError) and re.search("CERTIFICATE|UNKNOWN_CA", str(error)):
            return Error(f"{cause}: check the host name, SETT_CACERT and SETT_CERT", "bad-endpoint")
        if isinstance(error, ssl.SSLError) and not written and re.search("WRONG_VERSION|RECORD_LAYER", str(error)):
            return Error(f"{cause}: if the node does not use TLS, begin the endpoint with http://", "bad-endpoint")
        return Error(f"no response from {cause}", "outcome-unknown" if written else "not-ready")

    def response_error(self, http: HTTPResponse, body: bytes, write: bool) -> Error:
        """Only a node's response may say that a key is absent. A proxy may have forwarded a write before it failed."""
        problem: Json = {}
        if http.headers.get_content_type() == "application/problem+json":
            with suppress(ValueError):
                problem = json.loads(body)
        said = f"{self.url.geturl()} responded {http.status} {http.reason}"
        if not isinstance(problem, dict) or not str(problem.get("type")).startswith("urn:sett:problem:"):
            if body.startswith(b"Client sent an HTTP request to an HTTPS server"):
                return Error(f"{said}: begin the endpoint with https://", "bad-endpoint")
            temporary = http.status >= 500 or http.status in (408, 429, 499)
            rejected = http.status in (301, 307, 308, 429) or http.status >= 400 and not temporary
            code = "outcome-unknown" if write and not rejected else "not-ready" if temporary else "bad-endpoint"
            return Error(f"{said}, which is not from Sett: check the endpoint and the proxies", code)
        code = problem["code"]
        if write and problem.get("outcome", "unknown" if http.status >= 500 else "") == "unknown":
            code = "outcome-unknown"
        elif problem.get("hint") == "unknown-route":
            return Error(f"{said}: the node lacks the route; check the path of the endpoint", "bad-endpoint")
        elif http.status in (401, 403) and "Sett-Standby" in http.headers:  # the other site may know the token
            code = "standby"
        error = Error(problem.get("detail", code), code, problem.get("reason", ""))
        if code == "overloaded" and http.headers.get("Retry-After", "").isdigit():
            error._retry_after = int(http.headers["Retry-After"])
        return error


def _summary(errors: Sequence[Error], unknown: bool) -> Error:
    """Returns the error of a call. unknown is true if any of its attempts may have been applied."""
    causes = "; ".join(dict.fromkeys(map(str, errors)))
    if unknown:
        return Error(f"the write may have been applied: {causes}", "outcome-unknown")
    best = max(errors, key=lambda error: (error.code != "bad-endpoint", error.code != "not-ready"))
    return Error(causes, best.code, best.reason)


def _env(name: str) -> str:
    return os.environ.get("SETT_" + name, "").strip()


def _env_token() -> str:
    if _env("TOKEN") and _env("TOKEN_FILE"):
        raise ValueError("SETT_TOKEN and SETT_TOKEN_FILE are both set: unset one")
    token = _env("TOKEN")
    if _env("TOKEN_FILE"):
        data = Path(_env("TOKEN_FILE")).read_bytes()
        token = data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig").strip()
        if not token:
            raise ValueError(f"SETT_TOKEN_FILE: {_env('TOKEN_FILE')} is empty")
    token = re.sub(r"""^(["'])(.*)\1$""", r"\2", token)  # docker's --env-file keeps quotes
    return re.sub("(?i)^bearer +", "", token)


def _env_endpoints() -> str:
    if "SETT_CONTEXT" in os.environ and not _env("ENDPOINTS"):
        raise ValueError("SETT_CONTEXT is set, but this client reads no contexts: set SETT_ENDPOINTS")
    return os.environ.get("SETT_ENDPOINTS", "127.0.0.1:8080")


def _parse_endpoint(text: str, tls: bool, login: bool) -> SplitResult:
    if "@" in text:
        raise ValueError("an endpoint has a user or a password: use a token")
    bare = "://" not in text
    with suppress(ValueError):
        text = f"[{ipaddress.IPv6Address(text)}]"
    url = urlsplit("http://" + text if bare else text)
    slip = re.search(r"""^\d+$|^-|:$|[\s$"'*=]""", url.netloc) or url.port == 0 or url.query or url.fragment
    if url.scheme not in ("http", "https") or not url.hostname or slip:
        raise ValueError(f"endpoint {text!r}: want a URL such as http://10.0.0.1:8080")
    loopback = url.hostname == "localhost"
    with suppress(ValueError):
        loopback = ipaddress.ip_address(url.hostname).is_loopback
    if bare and (tls or login and not loopback):
        url = url._replace(scheme="https")
    if bare and url.port is None:
        url = url._replace(netloc=url.netloc + ":8080")
    return url._replace(path=url.path.rstrip("/"))


def _env_timeout() -> float:
    text, part = _env("TIMEOUT") or "10", r"(\d+(?:\.\d+)?) *(ms|s|m|h|$) *"
    if not re.fullmatch(f"(?:{part})+", text):
        raise ValueError(f"SETT_TIMEOUT is {text!r}: want a duration such as 500ms, 10s or 1m30s")
    seconds = sum(float(n) * {"ms": 0.001, "m": 60, "h": 3600}.get(unit, 1) for n, unit in re.findall(part, text))
    return min(seconds, _MAX_TIMEOUT)  # a longer one suits the command sett


def _duration(seconds: float | None) -> str | None:
    return None if seconds is None else f"{math.ceil(seconds * 1000)}ms"


def _named(kind: str, name: Data) -> str:
    return f"/v1/{kind}/{quote(_bytes(name), safe='')}"


def _bytes(data: Data) -> bytes:
    if isinstance(data, str):
        return data.encode(errors="surrogateescape")
    return bytes(memoryview(data))  # bytes(5) would be five zeros


def _encode(value: object) -> object:
    """Prepares a transaction for JSON: it leaves None out, and sends keys and values in base64."""
    if isinstance(value, (list, tuple)):
        return [_encode(element) for element in value]
    if not isinstance(value, Mapping):
        return value
    encoded: dict[str, object] = {}
    for name, content in value.items():
        is_data = name in ("key", "value", "prefix", "start", "end")
        if is_data and isinstance(content, (str, bytes)):
            encoded[name + "_base64"] = b64encode(_bytes(content)).decode()
        elif is_data and isinstance(content, Mapping) and all(isinstance(c, (str, bytes)) for c in content.values()):
            encoded[name + "_base64"] = {op: b64encode(_bytes(c)).decode() for op, c in content.items()}
        elif content is not None:
            encoded[name] = _encode(content)
    return encoded


def _decode(fields: dict[str, Any]) -> dict[str, Any]:
    for name in [name for name in fields if name.endswith("_base64")]:
        fields[name.removesuffix("_base64")] = b64decode(fields.pop(name)).decode(errors="surrogateescape")
    return fields


_decoder = json.JSONDecoder(object_hook=_decode)


def _parse(text: bytes) -> Json:
    parsed: Json = _decoder.decode(text.decode())
    return parsed


def _item(fields: Json) -> Item:
    return Item(
        fields["key"], _bytes(fields.get("value", "")), fields["create_revision"], fields["mod_revision"],
        fields["version"], fields.get("content_type", ""),
    )


def _with_items(value: Any) -> Any:
    if isinstance(value, list):
        return [_with_items(element) for element in value]
    if isinstance(value, dict):
        return _item(value) if "key" in value and "version" in value else {k: _with_items(v) for k, v in value.items()}
    return value
