"""Sends requests to Sett, and retries them safely."""

import json
import os
import random
import time
import uuid
from collections.abc import Container
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.request import Request, urlopen

NODES = os.environ["SETT_ENDPOINTS"].split(",")
PATIENCE = 9 * 60  # seconds; the cluster remembers an idempotency key for ten minutes
UNAVAILABLE = (429, 502, 503, 504)


def send(request: Request) -> tuple[int, str]:
    """Makes one attempt. A lost response and the response of a standby count as 503."""
    try:
        try:
            response = urlopen(request, timeout=15)
        except HTTPError as rejection:
            response = rejection
        with response:
            if "Sett-Standby" in response.headers:
                return 503, "the node belongs to a standby"
            return response.status, response.read().decode(errors="replace")
    except (OSError, HTTPException) as error:
        return 503, str(error)


def call(method: str, path: str, body: str = "", expect: Container[str] = ()) -> str:
    """Returns the body of the response, or "" if the request is rejected for one of the reasons in expect.

    All attempts have the same idempotency key, so a write is applied once.
    """
    headers = {"Idempotency-Key": str(uuid.uuid4())}
    deadline = time.monotonic() + PATIENCE
    pause = 0.05
    while True:
        status, text = send(Request(random.choice(NODES) + path, body.encode(), headers, method=method))
        if status < 300:
            return text
        if status in (404, 409) and json.loads(text).get("reason") in expect:
            return ""
        if status not in UNAVAILABLE or time.monotonic() > deadline:
            raise RuntimeError(f"{method} {path}: {status} {text}")
        time.sleep(pause)
        pause = min(2 * pause, 1)
