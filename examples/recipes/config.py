"""Keeps a copy of the keys below config/, and prints it after each change."""

import json
import logging
import random
import time
from http.client import HTTPException
from typing import Optional
from urllib.request import urlopen

from call import NODES


def follow(node: str) -> None:
    """Prints the copies until the watch ends. A node sends a line every few seconds, so silence means that it hangs."""
    config: dict[str, Optional[str]] = {}
    with urlopen(node + "/v1/watch?prefix=config/&initial=1", timeout=30) as lines:
        for line in lines:
            event = json.loads(line)
            if event["type"] == "reset":
                config.clear()
            elif "key" in event and event["type"] == "put":
                config[event["key"]] = event.get("value")
            elif "key" in event:
                del config[event["key"]]
            if event["type"] == "synced" or event.get("last"):
                print(json.dumps(config), flush=True)


while True:
    try:
        follow(random.choice(NODES))
    except (OSError, HTTPException, ValueError) as error:
        logging.warning("reconnecting: %s", error)
    time.sleep(0.5)
