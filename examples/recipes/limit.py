"""Allows the user in its argument three calls in the hour that begins with the first."""

import sys
from urllib.parse import quote

from call import call

key = quote("rate/" + sys.argv[1])
count = call("POST", f"/v1/kv?key={key}&op=incr&max=3&ttl=1h", expect=["out-of-bounds"])
print("allowed" if count else "denied")
