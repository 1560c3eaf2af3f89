"""Makes each pause advance the clock tenfold instead of waiting, and prints the seconds that pass."""

import sys
import time

now = 0.0


def sleep(seconds: float) -> None:
    global now
    now += 10 * seconds
    print("slept", 10 * seconds, file=sys.stderr, flush=True)


time.sleep = sleep
time.monotonic = lambda: now
