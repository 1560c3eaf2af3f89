#!/usr/bin/env python3
"""Prints the keys with a prefix as one line of JSON, and again after each change."""

import base64
import http.client
import itertools
import json
import os
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from typing import Any

Config = dict[str, str]
Line = dict[str, Any]

# A watch sends a line at least every 10 s, so a node that is silent for longer is dead.
SILENCE_SECONDS = 25


class Outdated(Exception):
    """The changes since the last known revision are gone."""


def request(url: str, **params: object) -> Iterator[Line]:
    """Yields the JSON lines of a response as they arrive."""
    headers = {"Accept": "application/x-ndjson"}
    if token := os.environ.get("SETT_TOKEN", "").strip():
        headers["Authorization"] = f"Bearer {token}"
    req = urllib.request.Request(f"{url}?{urllib.parse.urlencode(params)}", headers=headers)
    try:
        with urllib.request.urlopen(req, timeout=SILENCE_SECONDS) as response:
            yield from map(json.loads, response)
    except urllib.error.HTTPError as error:
        if error.code == 410:
            raise Outdated("compacted") from error
        if error.code < 500 and error.code != 429:  # no other node would respond differently
            raise RuntimeError(error.read().decode().strip()) from error
        raise


def text(line: Line, field: str) -> str:
    """Returns a key or a value. Those that are not UTF-8 arrive in base64."""
    if encoded := line.get(f"{field}_base64"):
        return base64.b64decode(encoded).decode(errors="surrogateescape")
    return str(line.get(field, ""))


def load(node: str, prefix: str) -> tuple[Config, int]:
    """Returns all keys with the prefix, and the revision at which they were read."""
    config: Config = {}
    for line in request(f"{node}/v1/kv", prefix=prefix):
        if line.get("end"):
            return config, line["revision"]
        if "error" not in line:
            config[text(line, "key")] = text(line, "value")
    raise ConnectionError("the listing ended early")


def changes(node: str, prefix: str, after: int) -> Iterator[tuple[list[Line], int]]:
    """Yields the events of each complete revision after the given one, and that revision."""
    events: list[Line] = []
    for line in request(f"{node}/v1/watch", **{"prefix": prefix, "from": after + 1}):
        kind = line["type"]
        if kind == "restored" or line.get("code") == "compacted":
            raise Outdated(line.get("code", kind))
        if kind == "error":
            raise ConnectionError(line["detail"])
        if kind != "progress":
            events.append(line)
        if kind == "progress" or line.get("last"):
            yield events, line["revision"]
            events = []


def configurations(prefix: str) -> Iterator[Config]:
    """Yields the keys with the prefix at the start and after each change, for ever."""
    endpoints = os.environ.get("SETT_ENDPOINTS") or "http://127.0.0.1:8080"
    config: Config = {}
    revision = 0  # config is complete up to this revision; 0 if it must be loaded
    for node in itertools.cycle(url.strip().rstrip("/") for url in endpoints.split(",")):
        try:
            if not revision:
                config, revision = load(node, prefix)
                yield dict(config)
            for events, revision in changes(node, prefix, revision):
                for event in events:
                    if event["type"] == "put":
                        config[text(event, "key")] = text(event, "value")
                    else:  # delete or expire
                        config.pop(text(event, "key"), None)
                if events:
                    yield dict(config)
        except Outdated as reason:
            print(f"{node}: {reason}; reading all keys again", file=sys.stderr)
            revision = 0
        except (OSError, http.client.HTTPException, json.JSONDecodeError, UnicodeDecodeError) as error:
            print(f"{node}: {error}; trying the next node", file=sys.stderr)
        time.sleep(0.2)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit("usage: watcher.py PREFIX")
    try:
        for config in configurations(sys.argv[1]):
            print(json.dumps(config, sort_keys=True), flush=True)
    except (RuntimeError, ValueError) as error:
        sys.exit(f"watcher.py: {error}")
    except KeyboardInterrupt:
        pass


if __name__ == "__main__":
    main()
