"""Works on the jobs of the queue "words", and stores each result once, at results/ID."""

import json
from base64 import b64decode, b64encode
from dataclasses import dataclass
from urllib.parse import urlencode

from call import call

QUEUE = "/v1/queues/words"
ATTEMPTS = 10  # the delays between them add up to 17 minutes


def work(value: bytes) -> bytes:
    """Returns the result of a job. Put your own work here. This one fails unless the value is UTF-8."""
    return value.decode().upper().encode()


@dataclass
class Job:
    id: bytes
    key: bytes
    claim: bytes
    value: bytes
    fence: int
    attempt: int


def parse(text: str) -> Job:
    fields = json.loads(text)

    def field(name: str) -> bytes:
        """A field that is not UTF-8 arrives in base64."""
        return str(fields[name]).encode() if name in fields else b64decode(fields[name + "_base64"])

    return Job(field("id"), field("key"), field("claim"), field("value"), fields["fence"], fields["attempt"])


def base64(data: bytes) -> str:
    return b64encode(data).decode()


def finish(job: Job, result: bytes) -> str:
    """Deletes the job and stores its result in one transaction, unless the job was lost or has changed."""
    key, claim = base64(job.key), base64(job.claim)
    txn = {
        "if": [{"key_base64": claim, "fence": job.fence}, {"key_base64": key, "mod_revision": job.fence}],
        "then": [
            {"delete": {"key_base64": key}},
            {"delete": {"key_base64": claim}},
            {"put": {"key_base64": base64(b"results/" + job.id), "value_base64": base64(result)}},
        ],
    }
    response = json.loads(call("POST", "/v1/txn", json.dumps(txn)))
    return "finished" if response["succeeded"] else "lost"


def fail(job: Job, reason: str) -> str:
    """Releases the job with a delay that doubles, or gives it up after the last attempt."""
    path = f"{QUEUE}/release?" + urlencode({"id": job.id, "fence": job.fence})
    if job.attempt < ATTEMPTS:
        call("POST", f"{path}&delay={2 ** job.attempt}s", expect=["not-holder"])
        return "failed"
    call("POST", f"{path}&dead=true&" + urlencode({"reason": reason[:200]}, errors="replace"), expect=["not-holder"])
    return "gave up"


def handle(job: Job) -> str:
    try:
        result = work(job.value)
    except Exception as error:
        return fail(job, str(error))
    return finish(job, result)


while True:
    taken = call("POST", f"{QUEUE}/take?ttl=30s&attempts={ATTEMPTS}", expect=["not-holder"])
    if taken:
        print(handle(parse(taken)), flush=True)
