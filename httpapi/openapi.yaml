openapi: 3.1.1
info:
  title: Sett
  version: "1"
  summary: A replicated key-value store over plain HTTP
  description: |
    Any node serves any request, and asks the leader if necessary. Every resource with GET also supports HEAD. Every response under /v1 carries Sett-Revision, Sett-Node, Sett-Served-By,
    Sett-Leader and Sett-Cluster (if known) and Sett-Request-Id, and those to writes Sett-Feature-Level; an unauthenticated client gets only Sett-Node and Sett-Request-Id. Every error is application/problem+json; a method that a resource does
    not have is 405 with Allow. The schema of application/x-ndjson is that of each of its lines. Unknown query parameters and unknown JSON fields are errors (400).
    A stored value may be JSON itself, so a generated client should read keys with Accept: application/json.
    On a standby and on a fenced source, every response has the phase in Sett-Standby.
    There, writes, watches and all reads without consistency=stale fail with 409 and the code standby.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
servers:
  - url: http://127.0.0.1:8080
    description: a node of `sett dev`
security:
  - token: []
  - {} # a cluster that requires no tokens
tags:
  - {name: keys, description: Single keys}
  - {name: ranges, description: Many keys at once}
  - {name: transactions, description: Atomic changes of many keys}
  - {name: history, description: Watches and history}
  - {name: coordination, description: "Leases, locks, elections and work queues"}
  - {name: cluster, description: Members and settings}
  - {name: access, description: Tokens and policies}
  - {name: node, description: One node}

paths:
  /v1/kv/{key}:
    description: |
      The key is everything after /v1/kv/, slashes included, percent-decoded once. Tools that put a parameter into a
      path escape its slashes (%2F), which is the same byte to Sett.
    parameters:
      - {name: key, in: path, required: true, schema: {type: string, minLength: 1}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    get:
      tags: [keys]
      operationId: getKey
      summary: Read a key
      description: >-
        With `consistency=leader` the other voters are not asked, and `Sett-Served-By` names the leader, whichever node
        reads the key. A stale read is `503` until the node has caught up once. A condition also accepts a tag with the
        suffix `-gzip`, `-br`, `-zstd` or `-deflate`.
        A `Range` header may name one range of bytes. Several ranges and other units are ignored.
      parameters: &readKey
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/max_staleness"}
        - {$ref: "#/components/parameters/min_revision"}
        - {$ref: "#/components/parameters/past-revision"}
        - {$ref: "#/components/parameters/at"}
        - {$ref: "#/components/parameters/raw"}
        - {$ref: "#/components/parameters/if-match"}
        - {$ref: "#/components/parameters/if-none-match"}
        - {name: Range, in: header, description: One range of bytes, schema: {type: string}, example: bytes=0-99}
        - {name: If-Range, in: header, description: The ETag of the value, schema: {type: string}}
        - {name: Accept, in: header, description: application/json gives the JSON form unless the value's type has a higher weight, schema: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Value"}
        "206": {$ref: "#/components/responses/PartialValue"}
        "304": {description: The key matches If-None-Match, headers: {ETag: {$ref: "#/components/headers/ETag"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "410": {$ref: "#/components/responses/Compacted"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "416": {$ref: "#/components/responses/RangeNotSatisfiable"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    head:
      tags: [keys]
      operationId: headKey
      summary: Read a key's metadata without its value
      parameters: *readKey
      responses:
        "200": {description: The key's attributes, headers: {ETag: {$ref: "#/components/headers/ETag"}}}
        "206": {description: As GET}
        "304": {description: As GET}
        "307": {description: As GET}
        "400": {description: As GET}
        "401": {description: As GET}
        "403": {description: As GET}
        "404": {description: As GET}
        "410": {description: As GET}
        "412": {description: As GET}
        "413": {description: As GET}
        "416": {description: As GET}
        "429": {description: As GET}
        "500": {description: As GET}
        "503": {description: As GET}
        "504": {description: As GET}
    put:
      tags: [keys]
      operationId: putKey
      summary: Write a key
      description: >-
        A `Content-Range`, or a `Content-Encoding` other than `identity`, is `400`, because Sett does not store them.
      parameters:
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/key-lease"}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/if-match"}
        - {$ref: "#/components/parameters/if-no-key"}
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody: &value
        description: The value, byte for byte; its Content-Type is stored with it
        content: {"*/*": {schema: {}}}
      responses:
        "200": {$ref: "#/components/responses/PreviousItem"}
        "201": {description: The key was created, headers: {ETag: {$ref: "#/components/headers/ETag"}}}
        "204": {description: The key was replaced, headers: {ETag: {$ref: "#/components/headers/ETag"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}
    post:
      tags: [keys]
      operationId: changeKey
      summary: Change a key in place
      parameters:
        - {name: op, in: query, required: true, schema: {type: string, enum: [incr, append, touch]}}
        - {name: by, in: query, description: "for incr, default 1; may be negative", schema: {type: integer, format: int64}}
        - {$ref: "#/components/parameters/min"}
        - {$ref: "#/components/parameters/max"}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/if-match"}
        - {$ref: "#/components/parameters/if-no-key"}
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody: *value
      responses:
        "200":
          description: The new number after incr; the previous item with previous=1; otherwise nothing
          headers: {ETag: {$ref: "#/components/headers/ETag"}}
          content:
            text/plain: {schema: {type: string, pattern: '^-?[0-9]+$'}}
            application/json: {schema: {$ref: "#/components/schemas/ItemOrNull"}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}
    delete:
      tags: [keys]
      operationId: deleteKey
      summary: Delete a key
      parameters:
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/if-match"}
        - {$ref: "#/components/parameters/if-no-key"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "200": {$ref: "#/components/responses/PreviousItem"}
        "204": {description: The key was deleted}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/kv:
    description: |
      With key=K it is the same resource as /v1/kv/{key}, for clients that rewrite paths, and accepts the same parameters.
      Without key it is a range of keys.
    parameters:
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    get:
      tags: [ranges]
      operationId: listKeys
      summary: List a range of keys, or read a key
      description: |
        A page is read at one revision, and its cursor (next) carries that revision, so that the pages of a listing fit
        together. With Accept: application/x-ndjson the whole range is streamed instead, a line an item. The stream's
        last line has "end", or "error" if the stream is incomplete; the connection is then aborted.
        An empty `after` asks for the first page. `count_only` takes no `limit`. A page whose only item has more than 8
        MiB in JSON has no `Content-Length`.
        JSON writes a control character as six bytes. So in a stream, a text whose JSON would exceed 16 MiB comes as
        `value_base64` if that is shorter. A bulk load then accepts the line.
      parameters: &readMany
        - {$ref: "#/components/parameters/key"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/range-end"}
        - {$ref: "#/components/parameters/patterns"}
        - {name: limit, in: query, description: default 1000, schema: {type: integer, minimum: 1, maximum: 10000}}
        - {name: after, in: query, description: "the previous page's next, unchanged; of the listing's parameters only limit may differ", schema: {type: string}}
        - {name: reverse, in: query, schema: {$ref: "#/components/schemas/Switch"}}
        - {name: keys_only, in: query, schema: {$ref: "#/components/schemas/Switch"}}
        - {name: count_only, in: query, description: count of the whole range and no items, schema: {$ref: "#/components/schemas/Switch"}}
        - {name: delimiter, in: query, description: rolls keys up to its first occurrence after the prefix, schema: {type: string, minLength: 1}}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/max_staleness"}
        - {$ref: "#/components/parameters/min_revision"}
        - {$ref: "#/components/parameters/past-revision"}
        - {$ref: "#/components/parameters/at"}
        - {$ref: "#/components/parameters/raw"}
        - {name: Accept, in: header, schema: {type: string}}
        - name: Sett-Sizes
          in: header
          description: A page then has `omitted_bytes` in place of each value that is not empty.
          schema: {type: string, enum: ["true", "false"]}
      responses:
        "200":
          description: A page, a stream, or with key the value
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/Page"}
                  - {$ref: "#/components/schemas/Item"}
            application/x-ndjson: {schema: {$ref: "#/components/schemas/RangeLine"}}
            "*/*": {schema: {}}
        "206": {$ref: "#/components/responses/PartialValue"}
        "304": {description: The key matches If-None-Match}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "410": {$ref: "#/components/responses/Compacted"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "416": {$ref: "#/components/responses/RangeNotSatisfiable"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    head:
      tags: [ranges]
      operationId: headKeys
      summary: As GET, without the body
      parameters: *readMany
      responses:
        "200": {description: There is a page or a value}
        "206": {description: As GET}
        "304": {description: As GET}
        "307": {description: As GET}
        "400": {description: As GET}
        "401": {description: As GET}
        "403": {description: As GET}
        "404": {description: As GET}
        "410": {description: As GET}
        "412": {description: As GET}
        "413": {description: As GET}
        "416": {description: As GET}
        "429": {description: As GET}
        "500": {description: As GET}
        "503": {description: As GET}
        "504": {description: As GET}
    put:
      tags: [keys]
      operationId: putKeyByQuery
      summary: Write a key
      parameters:
        - {name: key, in: query, required: true, schema: {type: string, minLength: 1}}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/key-lease"}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/if-match"}
        - {$ref: "#/components/parameters/if-no-key"}
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody: *value
      responses:
        "200": {$ref: "#/components/responses/PreviousItem"}
        "201": {description: The key was created}
        "204": {description: The key was replaced}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}
    post:
      tags: [ranges]
      operationId: load
      summary: Load in bulk, or with key change a key in place
      description: |
        Lines are applied in large batches, in their order. A bad line stops the load: the problem has its number as line,
        and the number of applied lines. An Idempotency-Key is rejected without key.
        The load keeps `expires_at` to the millisecond.
        A first line that looks like etcd's base64 is rejected, unless `{"begin":true}` precedes it.
      parameters:
        - {$ref: "#/components/parameters/key"}
        - {name: op, in: query, schema: {type: string, enum: [incr, append, touch]}}
        - {name: by, in: query, schema: {type: integer, format: int64}}
        - {$ref: "#/components/parameters/min"}
        - {$ref: "#/components/parameters/max"}
        - {$ref: "#/components/parameters/ttl"}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/if-match"}
        - {$ref: "#/components/parameters/if-no-key"}
        - {$ref: "#/components/parameters/idempotency-key"}
        - name: Sett-Force
          in: header
          description: Loads jobs that the cluster may have finished. Without it, jobs need the permission read, and their batch may get 409.
          schema: {type: string, enum: ["true", "false"]}
        - name: Sett-Partial
          in: header
          description: Accepts an export without its last line. Without it, the response is 400, after the lines were applied.
          schema: {type: string, enum: ["true", "false"]}
        - name: Sett-Keys-Only
          in: header
          description: Loads the JSON output of a cluster that required tokens into one that requires none. Without it, the response is 409.
          schema: {type: string, enum: ["true", "false"]}
        - name: Sett-Skip-Equal
          in: header
          description: >-
            Skips a put without a ttl whose key has the same value, content type, lease and expiry, and counts it in
            skipped_equal. It needs the permission to read all keys of the load.
          schema: {type: string, enum: ["true", "false"]}
      requestBody:
        content:
          application/x-ndjson: {schema: {$ref: "#/components/schemas/LoadLine"}}
          "*/*": {schema: {}}
      responses:
        "200":
          description: The result of the load; with key as for /v1/kv/{key}
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/Loaded"}
                  - {$ref: "#/components/schemas/ItemOrNull"}
            text/plain: {schema: {type: string, pattern: '^-?[0-9]+$'}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}
    delete:
      tags: [ranges]
      operationId: deleteRange
      summary: Delete a range of keys, or a key
      description: prefix, start and end must not be empty.
      parameters:
        - {$ref: "#/components/parameters/key"}
        - {$ref: "#/components/parameters/prefix"}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/range-end"}
        - {$ref: "#/components/parameters/patterns"}
        - {name: all, in: query, description: all keys, schema: {$ref: "#/components/schemas/Switch"}}
        - {name: atomic, in: query, description: "0: in pages, each of which is atomic; default 1, and 0 with all", schema: {$ref: "#/components/schemas/Switch"}}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/if-match"}
        - {$ref: "#/components/parameters/if-no-key"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "200":
          description: How many keys were deleted; with key the previous item
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/Deleted"}
                  - {$ref: "#/components/schemas/ItemOrNull"}
        "204": {description: The key was deleted}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/txn:
    parameters:
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    post:
      tags: [transactions]
      operationId: transact
      summary: Change many keys atomically
      description: |
        If every condition holds the operations of "then" are done, else those of "else", in order and all at one revision.
        A later operation sees the earlier ones. If one fails, such as incr of a text, the whole transaction fails.
        A transaction that has only get and range is a read: the node that is asked serves it, it takes the read parameters
        (400 for any other), and its Idempotency-Key has no effect.
        With `redirect`, the node reads the body first, because it does not redirect a transaction that only reads.
      parameters:
        - {$ref: "#/components/parameters/idempotency-key"}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/max_staleness"}
        - {$ref: "#/components/parameters/min_revision"}
        - {$ref: "#/components/parameters/past-revision"}
        - {$ref: "#/components/parameters/at"}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Txn"}}}
      responses:
        "200":
          description: The result of each operation
          content: {application/json: {schema: {$ref: "#/components/schemas/TxnResult"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Compacted"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/batch:
    parameters:
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    post:
      tags: [keys]
      operationId: batch
      summary: Send many independent calls for single keys and jobs
      description: |
        Each line is a request for one key or job, and is served as if it had come alone: in any order, with its own
        revision, outcome, idempotency key, timeout and permission check. A take needs timeout=0.
        A batch has at most 256 lines and 1 MiB. Results are sent as calls end.
        A call without a result has an unknown outcome. If the batch is rejected, no call was executed.
        A call's request id is that of the batch, a dot and its position. Compare the names of a result's headers
        without case.
      requestBody:
        required: true
        content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/BatchCall"}}}
      responses:
        "200":
          description: The result of each call
          content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/BatchResult"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/watch:
    parameters:
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    get:
      tags: [history]
      operationId: watch
      summary: Watch changes
      description: |
        Every change exactly once, in the order of revisions. timeout bounds the start only. With
        Accept: text/event-stream the lines come as server-sent events; else as application/x-ndjson. With
        Cache-Control: no-cache or Last-Event-ID, as an EventSource sends them, server-sent events report a temporary
        failure (429, 5xx) as 200 with an error event, so that it reconnects.
        Such a response has `retry:`, and the audit log and the metrics have the failure's own status. A server-sent
        event has an `id` if the watch can resume after it.
        Without a start, server-sent events begin with `progress`, so that the client has an id. They have
        `Cache-Control: no-transform`, because a compressing proxy would hold events back.
        Without `from`, a watch begins after the response's `Sett-Revision`, which includes every write that was
        acknowledged before the request. A watch that begins at the revision of a restore goes on after `restored`. A
        reader may pause for any time, unless the node stops or needs its memory.
      parameters:
        - {$ref: "#/components/parameters/key"}
        - {name: prefix, in: query, description: the keys with one of up to 100 prefixes, schema: {type: array, maxItems: 100, items: {type: string}}}
        - {$ref: "#/components/parameters/start"}
        - {$ref: "#/components/parameters/range-end"}
        - {$ref: "#/components/parameters/patterns"}
        - name: initial
          in: query
          description: |
            Begins with a line reset, a put for each current key, and a line synced, unless the watch can resume.
            They come again whenever changes were lost, instead of the error compacted and the line restored.
          schema: {$ref: "#/components/schemas/Switch"}
        - {name: from, in: query, description: "the first revision wanted; default: the one after Sett-Revision", schema: {type: integer, format: int64, minimum: 1}}
        - {$ref: "#/components/parameters/previous"}
        - {$ref: "#/components/parameters/since-time"}
        - {name: attributed, in: query, description: adds the time and the author to each event, schema: {$ref: "#/components/schemas/Switch"}}
        - {name: Last-Event-ID, in: header, description: "resumes after this revision, or with initial after REVISION@CLUSTER; overrides from", schema: {type: string}}
        - {name: Accept, in: header, schema: {type: string}}
      responses:
        "200":
          description: A stream of events
          content:
            application/x-ndjson: {schema: {$ref: "#/components/schemas/WatchLine"}}
            text/event-stream: {schema: {type: string, description: "each data: is a WatchLine"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Compacted"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/compact:
    parameters: &common
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    post:
      tags: [history]
      operationId: compact
      summary: Compact the history
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      description: Discards the history before the revision, except pinned revisions.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              oneOf: [{required: [revision]}, {required: [at]}]
              additionalProperties: false
              properties:
                revision: {$ref: "#/components/schemas/Revision", minimum: 1}
                at: {$ref: "#/components/schemas/Moment"}
      responses:
        "200":
          description: The oldest revision that is kept
          content:
            application/json:
              schema:
                type: object
                required: [compacted_to, held_by]
                additionalProperties: false
                properties:
                  compacted_to: {$ref: "#/components/schemas/Revision"}
                  held_by: {type: array, description: the pins that hold it, items: {type: string}}
                  erased: {const: true, description: "with at now: the values that this revision replaced are gone too"}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Compacted"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/pins:
    parameters: *common
    get:
      tags: [history]
      operationId: getPins
      summary: The pins that hold history
      parameters:
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/max_staleness"}
        - {$ref: "#/components/parameters/min_revision"}
      responses:
        "200":
          description: The pins, the oldest first
          content:
            application/json:
              schema: {type: object, required: [pins], additionalProperties: false, properties: {pins: {type: array, items: {$ref: "#/components/schemas/Pin"}}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    post:
      tags: [history]
      operationId: pin
      summary: Pin history
      parameters:
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [ttl]
              oneOf: [{required: [revision]}, {required: [at]}]
              additionalProperties: false
              properties:
                revision: {$ref: "#/components/schemas/Revision", minimum: 1}
                at: {$ref: "#/components/schemas/Moment"}
                ttl: {$ref: "#/components/schemas/TTL", description: at most 24 h}
      responses:
        "200":
          description: History from the revision on is held until expires_at, or until the pin is deleted
          content: {application/json: {schema: {$ref: "#/components/schemas/Pin"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Compacted"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/pins/{id}:
    parameters:
      - {name: id, in: path, required: true, schema: {type: string}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    delete:
      tags: [history]
      operationId: unpin
      summary: Delete a pin
      parameters:
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "204": {description: The pin was deleted}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/revision:
    parameters: *common
    get:
      tags: [history]
      operationId: getRevision
      summary: The newest revision that was made by a time
      parameters:
        - {name: at, in: query, schema: {$ref: "#/components/schemas/Moment"}}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/max_staleness"}
        - {$ref: "#/components/parameters/min_revision"}
      responses:
        "200":
          description: The cluster's time, and with at the revision
          content:
            application/json:
              schema: {type: object, required: [now], additionalProperties: false, properties: {now: {type: string, format: date-time}, revision: {$ref: "#/components/schemas/Revision"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Compacted"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/changes:
    parameters: *common
    get:
      tags: [history]
      operationId: getChanges
      summary: The revisions with their times and authors, the newest first
      description: >-
        It has only keys that the token may read. The search for a page is bounded, so even an empty page may have next.
        The bound is about 200 000 changes. If a page has `next`, send that as `to`, without `until`.
      parameters:
        - {$ref: "#/components/parameters/only-revision"}
        - {$ref: "#/components/parameters/first-revision"}
        - {$ref: "#/components/parameters/last-revision"}
        - {$ref: "#/components/parameters/since-time"}
        - {$ref: "#/components/parameters/until-time"}
        - {$ref: "#/components/parameters/prefixes"}
        - {$ref: "#/components/parameters/patterns"}
        - {$ref: "#/components/parameters/author"}
        - {name: kind, in: query, description: "some of create, update, delete and expire, with commas between them", schema: {type: string}}
        - {name: limit, in: query, description: revisions, schema: {type: integer, minimum: 1, maximum: 10000, default: 100}}
        - {name: key_limit, in: query, description: keys that each revision names, schema: {type: integer, minimum: 0, maximum: 10000, default: 10}}
      responses:
        "200":
          description: A page of revisions
          content:
            application/json:
              schema:
                type: object
                required: [revision, oldest_revision, revisions]
                additionalProperties: false
                properties:
                  revision: {$ref: "#/components/schemas/Revision"}
                  oldest_revision: {$ref: "#/components/schemas/Revision", description: every later change is kept}
                  oldest_time: {type: string, format: date-time}
                  revisions: {type: array, items: {$ref: "#/components/schemas/RevisionSummary"}}
                  next: {$ref: "#/components/schemas/Revision", description: "the parameter to of the next page, in place of until"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/undo:
    parameters: *common
    get:
      tags: [history]
      operationId: previewUndo
      summary: The effects that an undo would have
      parameters:
        - {$ref: "#/components/parameters/only-revision"}
        - {$ref: "#/components/parameters/first-revision"}
        - {$ref: "#/components/parameters/last-revision"}
        - {$ref: "#/components/parameters/since-time"}
        - {$ref: "#/components/parameters/until-time"}
        - {$ref: "#/components/parameters/prefixes"}
        - {$ref: "#/components/parameters/patterns"}
        - {$ref: "#/components/parameters/author"}
        - {$ref: "#/components/parameters/overwrite"}
        - {$ref: "#/components/parameters/partial"}
        - {$ref: "#/components/parameters/strict"}
      responses:
        "200":
          description: A line with begin, one for each key, and one with end or error
          content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/UndoLine"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "410": {$ref: "#/components/responses/Compacted"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    post:
      tags: [history]
      operationId: undo
      summary: Take changes back
      description: |
        It needs revision, from or since. Up to 33333 keys and 32 MiB are one transaction. timeout bounds the start, and each
        transaction. An undo that has ended without the line end continues when it is sent again.
        An error after the start comes as a line with `error`, and the connection breaks off.
      parameters:
        - {$ref: "#/components/parameters/only-revision"}
        - {$ref: "#/components/parameters/first-revision"}
        - {$ref: "#/components/parameters/last-revision"}
        - {$ref: "#/components/parameters/since-time"}
        - {$ref: "#/components/parameters/until-time"}
        - {$ref: "#/components/parameters/prefixes"}
        - {$ref: "#/components/parameters/patterns"}
        - {$ref: "#/components/parameters/author"}
        - {$ref: "#/components/parameters/overwrite"}
        - {$ref: "#/components/parameters/partial"}
        - {$ref: "#/components/parameters/strict"}
        - {$ref: "#/components/parameters/ignored-key"}
      responses:
        "200":
          description: A line with begin, one for each key, and one with end or error
          content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/UndoLine"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Compacted"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/history:
    parameters: *common
    get:
      tags: [history]
      operationId: getHistory
      summary: The changes of a key, the newest first
      description: It needs the permission to read the key. With revision, the list begins at that revision. A page also ends at 1 MiB.
      parameters:
        - {name: key, in: query, required: true, description: in a query + is a space, schema: {type: string, minLength: 1}, example: app/mode}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - {name: after, in: query, description: the previous page's next, schema: {type: string}}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/max_staleness"}
        - {$ref: "#/components/parameters/min_revision"}
        - {$ref: "#/components/parameters/past-revision"}
        - {$ref: "#/components/parameters/at"}
        - name: Sett-Sizes
          in: header
          description: Cuts each value after 512 bytes; `omitted_bytes` counts the rest.
          schema: {type: string, enum: ["true", "false"]}
      responses:
        "200":
          description: A page of changes. It is empty if the key has not existed since oldest_revision.
          content:
            application/json:
              schema:
                type: object
                required: [revision, oldest_revision, changes, more]
                additionalProperties: false
                properties:
                  revision: {$ref: "#/components/schemas/Revision"}
                  oldest_revision: {$ref: "#/components/schemas/Revision", description: "every later change is kept; of the others, only the put that was current at this revision"}
                  changes: {type: array, items: {$ref: "#/components/schemas/Event"}}
                  more: {type: boolean}
                  next: {type: string, description: "the cursor, if there is more"}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Compacted"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/leases:
    parameters: *common
    get:
      tags: [coordination]
      operationId: getLeases
      summary: The caller's leases
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - {name: after, in: query, description: the previous page's next, schema: {type: string}}
      responses:
        "200":
          description: A page of leases, without their keys
          content: {application/json: {schema: {$ref: "#/components/schemas/Leases"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    post:
      tags: [coordination]
      operationId: grantLease
      summary: Grant a lease
      parameters:
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [ttl]
              additionalProperties: false
              properties:
                ttl: {$ref: "#/components/schemas/TTL", description: at least 1 s}
                id: {$ref: "#/components/schemas/LeaseID", description: "by default the cluster chooses one"}
      responses:
        "201":
          description: The new lease
          content: {application/json: {schema: {$ref: "#/components/schemas/Granted"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/leases/{id}:
    parameters: &lease
      - {name: id, in: path, required: true, schema: {type: string}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    get:
      tags: [coordination]
      operationId: getLease
      summary: The time left and the keys of a lease
      parameters:
        - {name: keys, in: query, description: "false leaves the keys out", schema: {$ref: "#/components/schemas/Switch"}}
      responses:
        "200":
          description: The lease
          content: {application/json: {schema: {$ref: "#/components/schemas/Lease"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    delete:
      tags: [coordination]
      operationId: revokeLease
      summary: End a lease and delete its keys
      parameters:
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "204": {description: The lease has ended}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/leases/{id}/renew:
    parameters: *lease
    post:
      tags: [coordination]
      operationId: renewLease
      summary: Give a lease its full time again
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      responses:
        "200":
          description: The lease was renewed
          content: {application/json: {schema: {$ref: "#/components/schemas/Granted"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/locks:
    parameters: *common
    get:
      tags: [coordination]
      operationId: getLocks
      summary: The locks and elections that the caller's leases hold or wait for
      description: A page searches some leases, so it can be empty although more follow, and a lock can be on several pages. Leases with more than 1000 keys are not searched.
      parameters:
        - {name: limit, in: query, description: the number of leases to search, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: after, in: query, description: the previous page's next, schema: {type: string}}
      responses:
        "200":
          description: A page of locks, ordered by name
          content: {application/json: {schema: {$ref: "#/components/schemas/Locks"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/locks/{name}:
    parameters: &queue
      - {name: name, in: path, required: true, description: it may contain slashes, schema: {type: string, minLength: 1}}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    get:
      tags: [coordination]
      operationId: getLock
      summary: The holders and the waiters of a lock
      parameters:
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The queue, in its order
          content: {application/json: {schema: {$ref: "#/components/schemas/Lock"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    post:
      tags: [coordination]
      operationId: lock
      summary: Wait for a lock
      description: >-
        A request whose lease is in the queue keeps that place. The response is 409 with the reason lock-held after the
        timeout, and 404 with no-lease if the lease ends. A holder that asks again gets the same response. Each request
        reads the keys directly below `NAME/`, so keep no data there. A switch to a standby ends the wait, and the lease
        may stay in the queue.
      parameters:
        - {$ref: "#/components/parameters/holder"}
        - {$ref: "#/components/parameters/wait"}
        - {name: limit, in: query, description: the number of holders of a semaphore, schema: {type: integer, minimum: 1, maximum: 1000, default: 1}}
        - {$ref: "#/components/parameters/claim-key"}
      responses:
        "200":
          description: The lease holds the lock
          content: {application/json: {schema: {$ref: "#/components/schemas/Claim"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}
    delete:
      tags: [coordination]
      operationId: unlock
      summary: Release a lock, or leave its queue
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/holder"}
        - {$ref: "#/components/parameters/fence"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "204": {description: The lease has left the queue}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/queues:
    parameters:
      - {$ref: "#/components/parameters/request-id"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
    get:
      tags: [coordination]
      operationId: listQueues
      summary: List the work queues that have jobs, and that the caller may read
      description: >-
        Of the names with several slashes or more than 121 bytes, the list has only the 1024 that were added last.
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {name: prefix, in: query, description: the beginning of their names, schema: {type: string}}
        - {name: after, in: query, description: the last name of the previous page, schema: {type: string}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses:
        "200":
          description: A page of queues at one revision
          content: {application/json: {schema: {$ref: "#/components/schemas/QueueList"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/queues/{name}:
    parameters: *queue
    get:
      tags: [coordination]
      operationId: getQueue
      summary: Count the jobs of a work queue, and show the taken and the dead ones
      description: >-
        For a job with an id of your own, `oldest_age_ms` reaches back only as far as the history.
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - name: limit
          in: query
          description: the number of holders to show, and of dead jobs
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: The queue at one revision
          content: {application/json: {schema: {$ref: "#/components/schemas/QueueStatus"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/queues/{name}/add:
    parameters: *queue
    post:
      tags: [coordination]
      operationId: addJob
      summary: Add a job, whose value is the body
      description: >-
        The id begins with the cluster's time, so it does not repeat in a cluster that imports the data. A delay also
        survives a switch to a standby.
      parameters:
        - {$ref: "#/components/parameters/job-delay"}
        - {name: ttl, in: query, description: "deletes the job after this time, which includes the delay", schema: {type: string}}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody: {content: {"*/*": {}}}
      responses:
        "201":
          description: The job is at the end of the queue
          content: {application/json: {schema: {$ref: "#/components/schemas/JobName"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/queues/{name}/take:
    parameters: *queue
    post:
      tags: [coordination]
      operationId: takeJob
      summary: Wait for the oldest free job, and claim it
      description: >-
        Without `attempts`, a job can be taken any number of times. A retry gives the claim its full time again. If the
        response is lost and you don't retry, revoke the lease to free the job. An undo, a restore and an import treat
        the claim like that of a lock.
      parameters:
        - {$ref: "#/components/parameters/wait"}
        - {$ref: "#/components/parameters/job-ttl"}
        - {$ref: "#/components/parameters/idempotency-key"}
        - name: lease
          in: query
          description: the job returns when this lease ends, instead of after a ttl
          schema: {$ref: "#/components/schemas/LeaseID"}
        - name: attempts
          in: query
          description: sets aside the jobs that were taken so many times already
          schema: {type: integer, format: int64, minimum: 1}
        - name: worker
          in: query
          description: the name in the queue's status; by default the client's address
          schema: {type: string, maxLength: 128}
      responses:
        "200":
          description: The worker has the job
          content: {application/json: {schema: {$ref: "#/components/schemas/Job"}}}
        "204": {description: No job became free within the timeout}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/queues/{name}/finish:
    parameters: *queue
    post:
      tags: [coordination]
      operationId: finishJob
      summary: Delete a job that is done
      parameters:
        - {$ref: "#/components/parameters/job-id"}
        - {$ref: "#/components/parameters/job-fence"}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses: &heldJob
        "204": {description: Done. A worker that has lost the job gets 409 with the reason not-holder}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/queues/{name}/release:
    parameters: *queue
    post:
      tags: [coordination]
      operationId: releaseJob
      summary: Return a job to its queue, or give it up
      parameters:
        - {$ref: "#/components/parameters/job-delay"}
        - {name: dead, in: query, description: sets the job aside instead, schema: {type: boolean}}
        - {name: reason, in: query, description: "with dead, why the job is given up", schema: {type: string, maxLength: 1024}}
        - {$ref: "#/components/parameters/job-id"}
        - {$ref: "#/components/parameters/job-fence"}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses: *heldJob

  /v1/queues/{name}/extend:
    parameters: *queue
    post:
      tags: [coordination]
      operationId: extendJob
      summary: Keep a job for longer
      description: >-
        The claim gets `ttl` from now on, in place of its former time or its lease.
      parameters:
        - {$ref: "#/components/parameters/job-id"}
        - {$ref: "#/components/parameters/job-fence"}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/idempotency-key"}
        - {$ref: "#/components/parameters/job-ttl"}
      responses: *heldJob

  /v1/queues/{name}/retry:
    parameters: *queue
    post:
      tags: [coordination]
      operationId: retryJob
      summary: Return a job that was set aside, or all of them
      description: >-
        The job keeps its content type and its expiry, and its lease if the caller may use that. The response is `404`
        if there is no dead job to return. `all` works in several transactions.
        It skips a dead job while the queue has another one with its id.
      parameters:
        - {name: id, in: query, description: the id of the dead job, schema: {type: string}}
        - {name: all, in: query, description: "instead of id, returns all jobs that are dead now", schema: {type: boolean}}
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "200":
          description: The result of all=true
          content: {application/json: {schema: {$ref: "#/components/schemas/Retried"}}}
        "204": {description: The job is free}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}

  /v1/elections/{name}:
    parameters: *queue
    get:
      tags: [coordination]
      operationId: getLeader
      summary: The leader of an election
      parameters:
        - {$ref: "#/components/parameters/timeout"}
      responses:
        "200":
          description: The leader and its value
          content: {application/json: {schema: {$ref: "#/components/schemas/Claim"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    post:
      tags: [coordination]
      operationId: campaign
      summary: Wait to become the leader
      description: A request whose lease is in the queue keeps that place. The response is 409 with the reason lock-held after the timeout, and 404 with no-lease if the lease ends.
      parameters:
        - {$ref: "#/components/parameters/holder"}
        - {$ref: "#/components/parameters/wait"}
        - {$ref: "#/components/parameters/claim-key"}
      requestBody: {description: "The value, byte for byte", content: {"*/*": {schema: {}}}}
      responses:
        "200":
          description: The lease leads
          content: {application/json: {schema: {$ref: "#/components/schemas/Claim"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}
    put:
      tags: [coordination]
      operationId: proclaim
      summary: Change the leader's value
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/holder"}
        - {$ref: "#/components/parameters/fence"}
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody: {description: "The value, byte for byte", content: {"*/*": {schema: {}}}}
      responses:
        "200":
          description: The value was changed
          content: {application/json: {schema: {$ref: "#/components/schemas/Claim"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}
    delete:
      tags: [coordination]
      operationId: leaveElection
      summary: The same as resign
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/holder"}
        - {$ref: "#/components/parameters/fence"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "204": {description: The lease has left the queue}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/elections/{name}/resign:
    parameters: *queue
    post:
      tags: [coordination]
      operationId: resign
      summary: Give up the leadership or the candidacy
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {$ref: "#/components/parameters/holder"}
        - {$ref: "#/components/parameters/fence"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "204": {description: The lease has left the queue}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/elections/{name}/observe:
    parameters: *queue
    get:
      tags: [coordination]
      operationId: observe
      summary: Follow the leader of an election
      description: >-
        It takes `Accept: text/event-stream` like a watch, but is never resumed.
      parameters:
        - {$ref: "#/components/parameters/timeout"}
        - {name: Accept, in: header, schema: {type: string}}
      responses:
        "200":
          description: The current state, and then each change
          content:
            application/x-ndjson: {schema: {$ref: "#/components/schemas/ElectionLine"}}
            text/event-stream: {schema: {type: string, description: "each data: is an ElectionLine"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/usage:
    parameters: *common
    get:
      tags: [ranges]
      operationId: getUsage
      summary: How many keys and bytes directories hold
      parameters:
        - {name: prefix, in: query, description: a directory; without one all keys count, schema: {type: string}, example: app/}
        - {name: depth, in: query, description: levels below it, schema: {type: integer, minimum: 0, maximum: 3, default: 1}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - {name: after, in: query, description: the previous page's next, schema: {type: string}}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/max_staleness"}
        - {$ref: "#/components/parameters/min_revision"}
      responses:
        "200":
          description: The directories that hold keys, by name
          content:
            application/json:
              schema:
                type: object
                required: [revision, directories]
                additionalProperties: false
                properties:
                  revision: {$ref: "#/components/schemas/Revision"}
                  directories: {type: array, items: {$ref: "#/components/schemas/Directory"}}
                  next: {type: string, description: there are more; the next page takes it as after}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/top:
    parameters: *common
    get:
      tags: [cluster]
      operationId: getTop
      summary: The busiest prefixes, keys and clients of the cluster
      description: Needs the permission debug, and names only prefixes and keys that the token may read. A first request takes a second.
      parameters:
        - {name: by, in: query, schema: {type: string, enum: [requests, bytes], default: requests}}
        - {name: depth, in: query, description: levels of a prefix, schema: {type: integer, minimum: 1, maximum: 3, default: 2}}
        - {name: limit, in: query, description: rows of each list, schema: {type: integer, minimum: 1, maximum: 100, default: 10}}
      responses:
        "200":
          description: Rates per second; each list begins with its busiest row
          content:
            application/json:
              schema:
                type: object
                required: [seconds, total, prefixes, keys, clients]
                additionalProperties: false
                properties:
                  seconds: {type: number, description: the longest time over which a node has measured}
                  total: {$ref: "#/components/schemas/TopRow"}
                  prefixes: {type: array, items: {$ref: "#/components/schemas/TopRow"}}
                  keys: {type: array, items: {$ref: "#/components/schemas/TopRow"}}
                  clients: {type: array, items: {$ref: "#/components/schemas/TopRow"}}
                  missing: {type: array, description: members that did not respond, items: {type: string}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/quotas:
    parameters: *common
    get:
      tags: [ranges]
      operationId: getQuotas
      summary: All quotas
      parameters:
        - name: prefix
          in: query
          description: lists only the quota of this directory, and sends its ETag if it has one
          schema: {type: string}
        - {$ref: "#/components/parameters/if-listed"}
        - {$ref: "#/components/parameters/if-none-match"}
      responses:
        "200":
          description: The quotas, by directory
          headers: {ETag: {$ref: "#/components/headers/Tag"}}
          content:
            application/json:
              schema: {type: object, required: [quotas], additionalProperties: false, properties: {quotas: {type: array, items: {$ref: "#/components/schemas/DirectoryQuota"}}}}
        "304": {description: The ETag matches If-None-Match, headers: {ETag: {$ref: "#/components/headers/Tag"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    put:
      tags: [ranges]
      operationId: setQuota
      summary: Replace the quota of a directory
      description: >-
        For a removal, and with If-Match or If-None-Match, an Idempotency-Key counts, and a retry gets the first
        response. Removing a quota that does not exist is `404`. The check of a condition and the change are one step.
      parameters:
        - {$ref: "#/components/parameters/if-tag"}
        - {$ref: "#/components/parameters/if-absent"}
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/DirectoryQuota"}}}
      responses:
        "204": {description: The quota is in force, headers: {ETag: {$ref: "#/components/headers/Tag"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/TagFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/auth/policies:
    parameters: *common
    get:
      tags: [access]
      operationId: getPolicies
      summary: All policies
      responses:
        "200":
          description: The policies, by name
          content:
            application/json:
              schema: {type: object, required: [policies], additionalProperties: false, properties: {policies: {type: array, items: {$ref: "#/components/schemas/Policy"}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/auth/policies/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string, pattern: '^[^\x00-\x1f\x7f]{1,512}$'}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    get:
      tags: [access]
      operationId: getPolicy
      summary: One policy
      parameters:
        - {$ref: "#/components/parameters/if-listed"}
        - {$ref: "#/components/parameters/if-none-match"}
      responses:
        "200":
          description: The policy
          headers: {ETag: {$ref: "#/components/headers/Tag"}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Policy"}}}
        "304": {description: The ETag matches If-None-Match, headers: {ETag: {$ref: "#/components/headers/Tag"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/PreconditionFailed"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    put:
      tags: [access]
      operationId: putPolicy
      summary: Create or replace a policy
      description: >-
        All policies together have at most about 125 000 prefixes; beyond that the response is `409`. The check of a
        condition and the change are one step.
      parameters:
        - {$ref: "#/components/parameters/if-tag"}
        - {$ref: "#/components/parameters/if-absent"}
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/PolicyForm"}}}
      responses:
        "204": {description: The policy is in force, headers: {ETag: {$ref: "#/components/headers/Tag"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/TagFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
    delete:
      tags: [access]
      operationId: deletePolicy
      summary: Remove a policy
      description: >-
        The response is `409` while a token has the policy.
      parameters:
        - {$ref: "#/components/parameters/if-tag"}
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "204": {description: The policy was deleted}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/TagFailed"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/auth/state:
    parameters: *common
    get:
      tags: [access]
      operationId: getAccessState
      summary: All policies and tokens at one moment, with the hashes of the passwords
      responses:
        "200":
          description: The policies and tokens, by name
          content:
            application/json:
              schema: {$ref: "#/components/schemas/AccessState"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/auth/tokens:
    parameters: *common
    get:
      tags: [access]
      operationId: getTokens
      summary: All tokens
      description: >-
        The list has no hashes.
      responses:
        "200":
          description: The tokens, by name
          content:
            application/json:
              schema: {type: object, required: [tokens], additionalProperties: false, properties: {tokens: {type: array, items: {$ref: "#/components/schemas/Token"}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/auth/tokens/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string, pattern: '^[^\x00-\x1f\x7f]{1,512}$'}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    get:
      tags: [access]
      operationId: getToken
      summary: One token
      responses:
        "200":
          description: The token
          content: {application/json: {schema: {$ref: "#/components/schemas/Token"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    put:
      tags: [access]
      operationId: putToken
      summary: Create a token, or change its secret or policy
      parameters:
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/TokenForm"}}}
      responses:
        "204": {description: The token is stored}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
    delete:
      tags: [access]
      operationId: deleteToken
      summary: Remove a token
      parameters:
        - {$ref: "#/components/parameters/idempotency-key"}
      responses:
        "204": {description: The token was revoked}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/auth/login:
    parameters: *common
    post:
      tags: [access]
      operationId: login
      summary: Exchange the password of a user of etcd's API for a token
      description: It needs no token.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                name: {type: string}
                password: {type: string}
      responses:
        "200":
          description: The token of the login. It is absent while requests need none.
          content:
            application/json:
              schema: {type: object, additionalProperties: false, properties: {token: {type: string}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/auth/whoami:
    parameters: *common
    get:
      tags: [access]
      operationId: getWhoami
      summary: The caller's token and its policy
      description: It needs no permission.
      responses:
        "200":
          description: The caller. While requests need no token, it has only auth_enabled.
          content:
            application/json:
              schema:
                type: object
                required: [auth_enabled]
                additionalProperties: false
                properties:
                  auth_enabled: {type: boolean}
                  name: {type: string, description: the name of the token}
                  policy: {$ref: "#/components/schemas/Policy"}
                  expires_at: {type: string, format: date-time}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/auth/enable:
    parameters: *common
    post:
      tags: [access]
      operationId: enableAuth
      summary: Require a token for all requests
      description: >-
        The new token is named `admin`, or `admin2` if a user or a weaker token or policy has that name.
      parameters:
        - {$ref: "#/components/parameters/idempotency-key"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              oneOf: [{required: [sha256]}, {required: [existing]}]
              additionalProperties: false
              properties:
                sha256: {$ref: "#/components/schemas/SHA256"}
                existing: {const: true, description: create no token; the cluster must have an administrator}
      responses:
        "204": {description: The token admin with this hash has all permissions}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/cluster:
    parameters: *common
    get:
      tags: [cluster]
      operationId: getCluster
      summary: The members, as this node sees them, and the settings
      description: >-
        A member's `lag` counts the committed log entries that it is not known to have. Without any report, that is the
        whole log. Only the leader reports the state `suspect`. `last_contact_ms` is -1 if it is unknown.
      parameters:
        - {name: health, in: query, description: "also confirm the quorum and collect the status of every member, within 1.5 s", schema: {$ref: "#/components/schemas/Switch"}}
      responses:
        "200": {description: The cluster, content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/cluster/members:
    parameters: *common
    post:
      tags: [cluster]
      operationId: addMember
      summary: Add a node that waits to join
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [id, raft_addr, http_addr]
              additionalProperties: false
              properties:
                id: {type: string}
                raft_addr: {type: string}
                http_addr: {type: string}
                voter: {type: boolean, default: true}
      responses:
        "200": {description: It is a member already, content: {application/json: {schema: {$ref: "#/components/schemas/Member"}}}}
        "201": {description: It was added, content: {application/json: {schema: {$ref: "#/components/schemas/Member"}}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/cluster/members/{id}:
    parameters: &member
      - {name: id, in: path, required: true, schema: {type: string}}
      - {$ref: "#/components/parameters/timeout"}
      - {$ref: "#/components/parameters/redirect"}
      - {$ref: "#/components/parameters/numbered"}
      - {$ref: "#/components/parameters/timing"}
      - {$ref: "#/components/parameters/request-id"}
    delete:
      tags: [cluster]
      operationId: removeMember
      summary: Remove a member
      description: >-
        `404` means that there never was such a member. Percent-encode a slash in the id.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
        - {$ref: "#/components/parameters/force"}
      responses:
        "204": {description: "It is removed, by this request or an earlier one"}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/cluster/members/{id}/promote:
    parameters: *member
    post:
      tags: [cluster]
      operationId: promoteMember
      summary: Make a member a voter
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      responses: &memberChanged
        "200": {description: The member, content: {application/json: {schema: {$ref: "#/components/schemas/Member"}}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/cluster/members/{id}/demote:
    parameters: *member
    post:
      tags: [cluster]
      operationId: demoteMember
      summary: Make a member a nonvoter
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
        - {$ref: "#/components/parameters/force"}
      responses: *memberChanged

  /v1/cluster/init:
    parameters: *common
    post:
      tags: [cluster]
      operationId: initCluster
      summary: Form a cluster of the nodes in this node's join
      description: >-
        One attempt, which is safe to repeat. It is 503 while nodes are missing or the node sees a cluster, and 409
        on a nonvoter or a removed node. It needs the permission members.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
        - name: nodes
          in: query
          description: The least number of voters, which must be a majority of join. By default all nodes are needed.
          schema: {type: integer, minimum: 1, maximum: 64}
      responses:
        "200":
          description: The node has a cluster
          content:
            application/json:
              schema:
                type: object
                required: [formed]
                additionalProperties: false
                properties: {formed: {type: boolean, description: "false if it had one before the request"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/cluster/transfer:
    parameters: *common
    post:
      tags: [cluster]
      operationId: transferLeadership
      summary: Transfer leadership
      description: >-
        The response comes once the new leader leads, and is `200` too if the member led already. Without `to`, a retry
        may move the leadership back, so check first which node leads.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        content:
          application/json:
            schema: {type: object, additionalProperties: false, properties: {to: {type: string, description: "a member's id; default: any voter"}}}
      responses:
        "200":
          description: Leadership was transferred
          content: {application/json: {schema: {type: object, required: [leader], additionalProperties: false, properties: {leader: {type: string}}}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/standby:
    parameters: *common
    get:
      tags: [cluster]
      operationId: getStandby
      summary: The role of the cluster, as its leader sees it
      description: The causes of problems need the permission snapshots.
      responses:
        "200": {$ref: "#/components/responses/Role"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    put:
      tags: [cluster]
      operationId: follow
      summary: Make an empty cluster a standby, or replace a standby's credentials
      description: It needs the permission auth, and does not wait for the copy.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/StandbySource"}}}
      responses:
        "200": {$ref: "#/components/responses/Role"}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/standby/switch:
    parameters: *common
    post:
      tags: [cluster]
      operationId: switchStandby
      summary: Take a step of a switch
      description: >-
        It needs the permission auth. A step goes on after a timeout, and the same request waits for it again.
        See docs/run/standby.md.
        With a source of Sett, the steps `check` and `drain` need `back`, which describes this cluster as a source. The
        step `promote` advances only while a request waits.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [step]
              additionalProperties: false
              properties:
                step: {type: string, enum: [check, drain, promote, abort, force, unfence, forget]}
                back: {$ref: "#/components/schemas/StandbySource"}
                allow_unfit: {type: boolean, description: lets a step pass although the standby can't replace its source}
      responses:
        "200": {$ref: "#/components/responses/Role"}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/cluster/settings:
    parameters: *common
    put:
      tags: [cluster]
      operationId: putSettings
      summary: Change any of the cluster's settings
      description: >-
        `history_retention` takes up to 100 years. To lower it below `undo_window`, send both, or the response is `409`.
        A `history_retention_bytes` of 0 is no bound. After you lower `max_key_bytes`, a longer key is still listed. A
        request that names it is `413`, so only the delete of a range removes it.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/SettingsChange"}}}
      responses:
        "200": {description: The settings in force, content: {application/json: {schema: {$ref: "#/components/schemas/Settings"}}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/status:
    parameters: *common
    get:
      tags: [node]
      operationId: getStatus
      summary: This node
      responses:
        "200": {description: This node, content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/cluster/restores:
    parameters: *common
    get:
      tags: [cluster]
      operationId: getRestores
      summary: The last restore, and any unfinished one
      description: It needs the permission snapshots. The read is linearizable.
      responses:
        "200":
          description: The restores
          content: {application/json: {schema: {$ref: "#/components/schemas/Restores"}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    put:
      tags: [cluster]
      operationId: recordRolling
      summary: Record the progress of a rolling restore
      description: >-
        sett snapshot rolling-restore calls it. It needs the permissions snapshots and members.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/RollingRecord"}}}
      responses:
        "200":
          description: The stored record
          content: {application/json: {schema: {$ref: "#/components/schemas/RollingRecord"}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/backup:
    parameters: *common
    post:
      tags: [cluster]
      operationId: backupNow
      summary: Save a full backup at the backup target
      description: >-
        The response comes once the leader has verified the backup; the timeout bounds only the wait for a leader.
        It is 409 if the leader has no target, or the target fails. It needs the permission snapshots.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      responses:
        "200":
          description: The backup can be restored
          content:
            application/json:
              schema:
                type: object
                required: [file, revision]
                additionalProperties: false
                properties: {file: {type: string}, revision: {type: integer, format: int64}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/standby/source/data:
    parameters: *common
    get:
      tags: [cluster]
      operationId: sourceData
      summary: A part of the state, for a standby
      description: >-
        The nodes of a standby call it. The body has backup files with manifests, each in chunks of its own as in
        HTTP/1.1. With the parts keys, copy and changes, it is compressed with zstd. The part changes never ends, and
        has a journal at least every second. It needs the permission auth. The header
        Sett-Feature-Level names the highest level that the standby knows; without it, that is 4.
        In the header Sett-Sibling a standby names its cluster id and endpoints. The source stores the first id,
        and rejects any other one with 403. If the header Sett-Source names another cluster, the response is 409.
      parameters:
        - name: part
          in: query
          required: true
          schema: {type: string, enum: [head, setup, leases, keys, digests, copy, changes, results]}
        - name: revision
          in: query
          description: That of head, keys and digests, where 0 means the newest. The changes begin after it.
          schema: {type: integer, format: int64, minimum: 0}
        - name: known
          in: query
          description: >-
            The sum of the setup or of the leases that the standby has, or the cluster time up to which it has the
            results. For digests, the bytes that the source reads in a second.
          schema: {type: string, pattern: "^[0-9]+$"}
      responses:
        "200":
          description: The files
          content:
            application/octet-stream: {schema: {}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Compacted"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}

  /v1/standby/source/fence:
    parameters: *common
    post:
      tags: [cluster]
      operationId: sourceFence
      summary: The source's part in a step of a switch
      description: >-
        The nodes of a standby call it. With check the source logs in to the standby, with drain it stops its writes,
        with abort it takes them again, and with promote it becomes the standby. A late or repeated request changes
        nothing. It needs the permission auth. With drain, the header Sett-Superseded says that the
        standby has taken the writes already. With replace, the sender becomes the only standby of the source.
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [source, step, fence]
              additionalProperties: false
              properties:
                source: {type: string, description: The id of this cluster}
                step: {type: string, enum: [check, drain, abort, promote, replace]}
                final: {type: integer, format: int64, description: The revision of the drained standby}
                fence:
                  type: object
                  required: [standby, number]
                  properties:
                    standby: {type: string, description: The id of the standby's cluster}
                    number: {type: integer, format: int64, description: It rises with each attempt to switch}
                    back: {type: object, description: As in POST /v1/standby/switch}
      responses:
        "200":
          description: The state after the step
          content:
            application/json:
              schema:
                type: object
                required: [revision, retired, unfenced]
                additionalProperties: false
                properties:
                  revision: {type: integer, format: int64}
                  retired: {type: boolean, description: The fence has made the source a standby}
                  unfenced: {type: boolean, description: The step had no effect because the fence has ended}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /v1/snapshot/etcd:
    parameters: *common
    get:
      tags: [node]
      operationId: etcdSnapshot
      summary: A snapshot of the newest revision in etcd's format
      description: >-
        The file has keys, leases, users and roles, and ends with its SHA-256; see docs/etcd/api.md.
        The response begins once the node has read all data.
        It needs the permission snapshots, and auth too if a token has a password.
        With `consistency=stale` it needs no quorum.
      parameters:
        - {$ref: "#/components/parameters/consistency"}
      responses:
        "200":
          description: The file
          headers:
            Sett-Note: {description: what etcd can't hold, schema: {type: string}}
          content: {application/octet-stream: {schema: {}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
        "507": {$ref: "#/components/responses/DiskFull"}
  /v1/snapshot:
    parameters: *common
    get:
      tags: [node]
      operationId: backup
      summary: A backup of all keys at one revision, or of what changed since another
      description: >-
        docs/reference/backup-format.md describes the file.
        A truncated file lacks its end record, and a restore rejects it.
        A client that accepts zstd gets the file compressed.
      parameters:
        - name: format
          in: query
          description: >-
            badger gives a file for Badger's DB.Load; see docs/use/badger.md. It takes no since and is not compressed.
            The response begins once the node has read all data, and is complete if it has Content-Length bytes.
          schema: {type: string, enum: [sett, badger], default: sett}
        - {name: since, in: query, description: only what changed after this revision, schema: {type: integer, format: int64, minimum: 1}}
        - {name: replaced, in: query, description: the last revision of data that a restore or a standby's new copy has replaced, schema: {type: integer, format: int64, minimum: 1}}
        - {$ref: "#/components/parameters/consistency"}
        - {$ref: "#/components/parameters/max_staleness"}
        - {$ref: "#/components/parameters/min_revision"}
        - {$ref: "#/components/parameters/past-revision"}
        - {$ref: "#/components/parameters/at"}
        - {name: Accept-Encoding, in: header, schema: {type: string}}
      responses:
        "200":
          description: The file
          headers:
            Sett-Note: {description: what Badger can't hold, schema: {type: string}}
          content: {application/octet-stream: {schema: {}}}
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Compacted"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Timeout"}
    put:
      tags: [node]
      operationId: restore
      summary: Replace all data by a backup
      description: >-
        The body is a full backup, followed by its incremental backups in order; each may be compressed with zstd. All nodes switch to the new data
        at once. Until then the old data is served, and it stays if the restore fails. An immediate retry of a restore changes nothing.
        An Idempotency-Key is rejected.
        `access_bytes` takes up to 40 000 lines. They apply even if the keys are `repeated`. A token in them takes no
        `rotate`, and `enable` needs an administrator. The request gets its response even if it ends its own token, and
        its audit record lists the changes in `access`.
      parameters:
        - name: access_bytes
          in: query
          description: >-
            This many bytes precede the backup in the body. They are lines of JSON, each one of `{"policy":POLICY}`,
            `{"token":TOKEN}` and `{"enable":true}`, where the policy or token has its `name`. They take effect in their
            order together with the keys, or nothing changes. This needs the permission auth.
          schema: {type: integer, minimum: 0, maximum: 8388608}
        - name: Sett-Force
          in: header
          description: >-
            Restores although that ends the undo of an earlier restore, or although the backup is of a cluster that never
            had a key and this one has some. Without it, the response to such a restore is 409.
          schema: {type: string, enum: ["true", "false"]}
        - name: Sett-Keys-Only
          in: header
          description: >-
            Restores the backup of a cluster that required tokens into one that requires none, where every client can
            read the data. Without it, the response to that restore is 409.
          schema: {type: string, enum: ["true", "false"]}
        - name: keep_revisions
          in: query
          description: >-
            The keys keep their revisions, their leases can be renewed, and the cluster continues at the backup's revision.
            The response is 409 unless the revision of the full backup is above the cluster's.
          schema: {$ref: "#/components/schemas/Switch"}
      requestBody:
        required: true
        content: {application/octet-stream: {schema: {}}}
      responses:
        "200":
          description: The data was replaced
          content:
            application/json:
              schema:
                type: object
                required: [revision, keys, sha256, repeated]
                additionalProperties: false
                properties:
                  revision: {type: integer, format: int64, minimum: 1, description: "the restored keys have this revision unless they keep theirs, and no older one can be read"}
                  keys: {type: integer, format: int64, minimum: 0}
                  sha256: {type: string, description: "the file's hash; for several files, the hash of their hashes in order"}
                  repeated: {type: boolean, description: "this backup was already restored"}
                  warnings:
                    type: array
                    items: {type: string}
                    description: sentences for people, such as that protected data has become open; omitted if empty
        "307": {$ref: "#/components/responses/Redirect"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}
        "507": {$ref: "#/components/responses/DiskFull"}
    post:
      tags: [node]
      operationId: takeSnapshot
      summary: Take this node's Raft snapshot now
      parameters:
        - {$ref: "#/components/parameters/ignored-key"}
      responses:
        "200":
          description: The log index that it covers
          content: {application/json: {schema: {type: object, required: [snapshot_index], additionalProperties: false, properties: {snapshot_index: {type: integer, format: int64, minimum: 0}}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/OutcomeUnknown"}

  /livez:
    get:
      tags: [node]
      operationId: livez
      security: []
      summary: Liveness probe
      description: The header Sett-Fingerprint has a hash of the cluster's id, also for an unauthenticated client.
      parameters: [{name: verbose, in: query, schema: {$ref: "#/components/schemas/Switch"}}]
      responses:
        "200": {description: The check passed, content: {text/plain: {schema: {type: string}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "503":
          description: The cause, and what to do
          headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
          content:
            application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
            text/plain: {schema: {type: string}}
  /readyz:
    get:
      tags: [node]
      operationId: readyz
      security: []
      summary: Readiness probe
      description: >-
        With writable, it also fails on a standby and on a fenced source.
        With active, it fails on those, and on a new or restored cluster until it has a standby or is forced.
        With quorum, it also fails unless a majority of the voters confirms a leader that can commit.
        The header Sett-Findings has the codes of the findings among the checks, separated by spaces.
        With `verbose` there is a line for each check: `[+]NAME ok`, or `[-]NAME failed: CAUSE`.
      parameters:
        - {name: verbose, in: query, schema: {$ref: "#/components/schemas/Switch"}}
        - {name: active, in: query, schema: {$ref: "#/components/schemas/Switch"}}
        - {name: writable, in: query, schema: {$ref: "#/components/schemas/Switch"}}
        - {name: quorum, in: query, schema: {$ref: "#/components/schemas/Switch"}}
      responses:
        "200": {description: The check passed, content: {text/plain: {schema: {type: string}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "503":
          description: The cause, and what to do
          headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
          content:
            application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
            text/plain: {schema: {type: string}}
  /healthz:
    get:
      tags: [node]
      operationId: healthz
      security: []
      summary: Liveness and readiness probe
      parameters: [{name: verbose, in: query, schema: {$ref: "#/components/schemas/Switch"}}]
      responses:
        "200": {description: The check passed, content: {text/plain: {schema: {type: string}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "503":
          description: The cause, and what to do
          headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
          content:
            application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
            text/plain: {schema: {type: string}}
  /badger/stats:
    get:
      tags: [node]
      operationId: getStorageStats
      summary: Sizes and counters of this node's databases
      responses:
        "200": {description: "The data store, and the Raft log under log", content: {application/json: {schema: {$ref: "#/components/schemas/StorageStats"}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/Overloaded"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /metrics:
    get:
      tags: [node]
      operationId: metrics
      summary: Metrics, for Prometheus
      parameters: [{name: "name[]", in: query, schema: {type: string}}]
      responses:
        "200": {description: Metrics, content: {text/plain: {schema: {type: string}}, application/openmetrics-text: {schema: {type: string}}}}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
  /openapi.yaml:
    get:
      tags: [node]
      operationId: openapi
      security: []
      summary: This description
      responses:
        "200": {description: This description, content: {application/yaml: {schema: {}}}}
        "400": {$ref: "#/components/responses/Invalid"}

components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: a token from `sett token create`}

  parameters:
    key: {name: key, in: query, description: a key; in a query + is a space, schema: {type: string, minLength: 1}}
    prefix: {name: prefix, in: query, description: all keys that begin with it; not with start or end, schema: {type: string}}
    start: {name: start, in: query, description: the first key of the range, schema: {type: string}}
    range-end: {name: end, in: query, description: the first key after the range, schema: {type: string}}
    timeout: {name: timeout, in: query, description: "bounds the request, waiting for an election included; default 10s, at most 10m", schema: {type: string}, example: 5s}
    numbered: {name: numbered, in: query, description: "Has no effect.", schema: {$ref: "#/components/schemas/Switch"}}
    redirect:
      name: redirect
      in: query
      description: >-
        responds with 307 if the leader executes the request and this node is not the leader; except for a transaction,
        it does so before it reads the body
      schema: {$ref: "#/components/schemas/Switch"}
    timing:
      name: timing
      in: query
      description: >-
        adds Server-Timing, with the stages forward, queue, replicate, apply and read
      schema: {$ref: "#/components/schemas/Switch"}
    previous: {name: previous, in: query, description: asks for the previous item, schema: {$ref: "#/components/schemas/Switch"}}
    force: {name: force, in: query, description: even if the quorum would be lost, schema: {$ref: "#/components/schemas/Switch"}}
    min:
      name: min
      in: query
      description: for incr; a smaller sum changes nothing, and is 409 with the reason out-of-bounds
      schema: {type: integer, format: int64}
    max:
      name: max
      in: query
      description: for incr; a greater sum changes nothing, and is 409 with the reason out-of-bounds
      schema: {type: integer, format: int64}
    ttl: {name: ttl, in: query, description: "a duration, or seconds; 100ms to 100 years", schema: {type: string}, example: 30s}
    key-lease: {name: lease, in: query, description: the key is deleted when this lease ends; not with ttl, schema: {$ref: "#/components/schemas/LeaseID"}}
    holder: {name: lease, in: query, required: true, description: the lease that holds the lock or waits for it, schema: {$ref: "#/components/schemas/LeaseID"}}
    fence: {name: fence, in: query, description: only if the lease still has this fence; without it a late request affects a later claim of the lease, schema: {type: integer, format: int64, minimum: 1}}
    job-id: {name: id, in: query, required: true, description: the id of the job, schema: {type: string}}
    job-delay: {name: delay, in: query, description: no worker gets the job before this time has passed, schema: {type: string}}
    job-fence: {name: fence, in: query, required: true, schema: {type: integer, format: int64, minimum: 1}}
    job-ttl: {name: ttl, in: query, description: the job returns after this time; default 30s, schema: {type: string}}
    wait: {name: timeout, in: query, description: "bounds the wait in the queue; default 10s; 0 only tries, and never is no bound", schema: {type: string}, example: 1m}
    consistency: {name: consistency, in: query, description: default linearizable, schema: {type: string, enum: [linearizable, leader, stale]}}
    max_staleness: {name: max_staleness, in: query, description: with stale, schema: {type: string}, example: 5s}
    min_revision: {name: min_revision, in: query, description: waits until the node has reached it, schema: {type: integer, format: int64, minimum: 0}}
    at: {name: at, in: query, description: a time in place of revision, schema: {$ref: "#/components/schemas/Moment"}}
    only-revision: {name: revision, in: query, description: only this revision, schema: {type: integer, format: int64, minimum: 1}}
    first-revision: {name: from, in: query, description: the first revision, schema: {type: integer, format: int64, minimum: 1}}
    last-revision: {name: to, in: query, description: the last revision, schema: {type: integer, format: int64, minimum: 1}}
    since-time: {name: since, in: query, description: a time in place of from, schema: {$ref: "#/components/schemas/Moment"}}
    until-time: {name: until, in: query, description: "a time in place of to; if it equals since, the end of that day, minute or second", schema: {$ref: "#/components/schemas/Moment"}}
    prefixes: {name: prefix, in: query, description: only keys with one of these prefixes, schema: {type: array, items: {type: string, minLength: 1}}}
    patterns: {name: match, in: query, description: "only keys that match one of these patterns, in which * is any bytes", schema: {type: array, items: {type: string, minLength: 1}}}
    author: {name: author, in: query, description: "only changes by this author; needs the permission audit", schema: {type: string, minLength: 1}}
    overwrite: {name: overwrite, in: query, description: also discards later changes of the same keys, schema: {$ref: "#/components/schemas/Switch"}}
    partial:
      name: partial
      in: query
      description: allows an undo that skips keys, or takes back only a part of a revision
      schema: {$ref: "#/components/schemas/Switch"}
    strict:
      name: strict
      in: query
      description: makes a dry run fail where the undo would; not with partial
      schema: {$ref: "#/components/schemas/Switch"}
    past-revision: {name: revision, in: query, description: reads the past, schema: {type: integer, format: int64, minimum: 1}}
    raw: {name: raw, in: query, description: "the stored bytes of one key, whatever Accept says", schema: {$ref: "#/components/schemas/Switch"}}
    request-id: {name: Sett-Request-Id, in: header, description: is echoed in the response and in the node's log, schema: {type: string, maxLength: 128}}
    if-match: {name: If-Match, in: header, description: "a revision in quotes, also as a weak tag or with a proxy's suffix such as -gzip, or *", schema: {type: string}, example: '"42"'}
    if-none-match: {name: If-None-Match, in: header, description: "ETags in quotes, or *", schema: {type: string}}
    if-no-key: {name: If-None-Match, in: header, description: "*: only if there is no such key", schema: {type: string, const: "*"}}
    if-listed: {name: If-Match, in: header, description: "ETags in quotes, or *", schema: {type: string}}
    if-tag:
      name: If-Match
      in: header
      description: the ETag of the policy or the quota, or * for any
      schema: {type: string}
    if-absent:
      name: If-None-Match
      in: header
      description: creates, and never replaces
      schema: {type: string, enum: ["*"]}
    idempotency-key:
      name: Idempotency-Key
      in: header
      description: identifies the request; a retry within ten minutes changes nothing and gets the first response, with the header Sett-Replayed. A key of the form sett-seq:ID:NUMBER:FLOOR is a numbered key
      schema: {type: string, minLength: 1, maxLength: 128}

    claim-key:
      name: Idempotency-Key
      in: header
      description: for ten minutes a retry only continues with the claim of the first request; it is 404 with the reason not-holder if that claim is gone
      schema: {type: string, minLength: 1, maxLength: 128}

    ignored-key:
      name: Idempotency-Key
      in: header
      description: has no effect, because this request is safe to retry
      schema: {type: string, minLength: 1, maxLength: 128}

  headers:
    ETag: {description: the key's mod_revision in quotes, schema: {type: string, pattern: '^"[0-9]+"$'}}
    Tag: {description: identifies the content of the policy or the quota, schema: {type: string, pattern: '^"[0-9]+"$'}}
    RetryAfter: {description: seconds, schema: {type: integer, format: int64, minimum: 1}}

  responses:
    Value:
      description: The value, or its JSON form
      headers:
        ETag: {$ref: "#/components/headers/ETag"}
        Sett-Create-Revision: {schema: {type: integer, format: int64}}
        Sett-Version: {schema: {type: integer, format: int64}}
        Sett-Lease: {schema: {$ref: "#/components/schemas/LeaseID"}}
        Sett-Expires-At: {schema: {type: string, format: date-time}}
      content:
        application/json: {schema: {$ref: "#/components/schemas/Item"}}
        "*/*": {schema: {}}
    PartialValue:
      description: The bytes that Range names
      headers: {Content-Range: {schema: {type: string}}}
      content: {"*/*": {schema: {}}}
    PreviousItem:
      description: With previous=1, the previous item
      content: {application/json: {schema: {$ref: "#/components/schemas/ItemOrNull"}}}
    Redirect:
      description: With redirect=1, where the leader is
      headers: {Location: {required: true, schema: {type: string}}}
    Invalid: {description: "invalid-argument: the query, a header or the body is bad", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Unauthenticated:
      description: "unauthenticated: requests need a token, and this one has none that is valid"
      headers: {WWW-Authenticate: {required: true, schema: {type: string}}}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Forbidden: {description: "forbidden: the token's policy does not allow this, or a browser sent it on behalf of another site", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    NotFound: {description: "not-found: there is no such key, lease, leader, member or pin", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Conflict: {description: "conflict: the value is not an integer, the lock is not held, the idempotency key belongs to another request, or the quorum would be lost; standby: the cluster takes no writes", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Compacted: {description: "compacted: history is kept from oldest_revision on", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    PreconditionFailed: {description: "precondition-failed: the key is at current_revision, 0 if there is none", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Role:
      description: The role of the cluster
      content: {application/json: {schema: {$ref: "#/components/schemas/Standby"}}}
    TagFailed:
      description: "precondition-failed: the policy or the quota is not the expected one; current_revision is 0"
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    TooLarge: {description: "too-large: the key, the value, the request, or what one transaction would change", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    RangeNotSatisfiable: {description: The Range lies outside the value, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Overloaded:
      description: "overloaded: the node, or the table of idempotency keys, is full"
      headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Unavailable:
      description: "no-leader or not-ready: nothing was applied"
      headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Internal: {description: "internal or corruption: the node's log has the cause, under the request id", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Timeout: {x-go-name: TimedOut, description: "timeout: the read could not be confirmed in time, or the body came too slowly", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    OutcomeUnknown: {description: "outcome-unknown: the write was proposed and may have been applied; or timeout: it was not applied", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    DiskFull: {description: "quota-exceeded: a directory would grow beyond its quota; disk-full: writes are rejected; reads and deletes are served, except an atomic delete that needs more than the free space", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}

  schemas:
    Revision: {type: integer, format: int64, minimum: 0}
    Switch: {type: string, enum: ["", "0", "1", "true", "false"]}
    Base64: {type: string, contentEncoding: base64, pattern: '^[A-Za-z0-9+/]*={0,2}$'}
    TTL:
      description: a duration such as "30s", or seconds
      oneOf: [{type: string}, {type: number}]
    BatchCall:
      type: object
      required: [method, path]
      not: {required: [body, body_base64]}
      additionalProperties: false
      properties:
        method: {type: string, enum: [GET, PUT, POST, DELETE]}
        path:
          type: string
          description: |
            /v1/kv/KEY, /v1/kv?key=KEY, or /v1/queues/NAME/ with add, take, finish, release or extend;
            percent-encoded, with any query parameters
        headers:
          description: any of Content-Type, If-Match, If-None-Match, Idempotency-Key, Sett-Request-Id, traceparent and tracestate
          type: object
          additionalProperties: {type: string}
        body: {type: string}
        body_base64: {$ref: "#/components/schemas/Base64"}
    BatchResult:
      description: the response to a call; a line without a status has a piece of a long body, which the call's later lines continue
      type: object
      required: [call]
      not: {required: [body, body_base64]}
      additionalProperties: false
      properties:
        call: {type: integer, format: int64, minimum: 0, description: the position of the call in the batch}
        status: {type: integer, format: int64}
        headers: {type: object, additionalProperties: {type: string}}
        body: {type: string}
        body_base64: {$ref: "#/components/schemas/Base64"}
    Item:
      description: the JSON form of a key; the value is missing where only keys were asked for
      type: object
      required: [create_revision, mod_revision, version]
      oneOf: [{required: [key]}, {required: [key_base64]}]
      not: {required: [value, value_base64]}
      additionalProperties: false
      properties:
        key: {type: string, minLength: 1}
        key_base64: {$ref: "#/components/schemas/Base64"}
        value: {type: string}
        value_base64: {$ref: "#/components/schemas/Base64"}
        create_revision: {$ref: "#/components/schemas/Revision"}
        mod_revision: {$ref: "#/components/schemas/Revision"}
        version: {type: integer, format: int64, minimum: 1}
        content_type: {type: string}
        expires_at: {type: string, format: date-time}
        lease: {$ref: "#/components/schemas/LeaseID"}
        omitted_bytes: {type: integer, format: int64, minimum: 1, description: "with Sett-Sizes: what the value lacks at its end"}
        requires_tokens: {const: true, description: "marks protected data: a single item, or a stream's or page's first"}
    ItemOrNull:
      oneOf: [{$ref: "#/components/schemas/Item"}, {type: "null"}]
    Page:
      type: object
      required: [revision, items, count, more]
      additionalProperties: false
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        items: {type: array, items: {$ref: "#/components/schemas/Item"}}
        common_prefixes: {type: array, items: {type: string}}
        common_prefixes_base64: {type: array, items: {$ref: "#/components/schemas/Base64"}}
        count: {type: integer, format: int64, minimum: 0, description: items and prefixes of the page; with count_only of the range}
        more: {type: boolean}
        next: {type: string, description: the cursor, if there is more}
    Deleted:
      type: object
      required: [deleted, revision]
      additionalProperties: false
      properties:
        pages: {type: array, items: {$ref: "#/components/schemas/Revision"}, description: "the revisions that deleted the keys, if there were several pages"}
        deleted: {type: integer, format: int64, minimum: 0}
        revision: {$ref: "#/components/schemas/Revision"}
    Loaded:
      type: object
      required: [applied, revision]
      additionalProperties: false
      properties:
        applied: {type: integer, format: int64, minimum: 0}
        revision: {$ref: "#/components/schemas/Revision"}
        skipped_leased: {type: integer, format: int64, minimum: 1, description: 'the leased keys of an export, which count as applied but were not stored'}
        skipped_equal: {type: integer, format: int64, minimum: 1, description: 'the lines of Sett-Skip-Equal, which count as applied but were not stored'}
        skipped_expired: {type: integer, format: int64, minimum: 1, description: 'the lines whose expires_at has passed, which count as applied but were not stored'}
    Pin:
      type: object
      required: [id, revision, expires_at]
      additionalProperties: false
      properties:
        id: {type: string}
        revision: {$ref: "#/components/schemas/Revision", description: history is held from here on}
        expires_at: {type: string, format: date-time}
    LeaseID: {type: string, pattern: '^([0-9a-fA-F]{1,16}|none)$', example: 2f5c1a7b90d3e846}
    Granted:
      type: object
      required: [id, ttl]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/LeaseID"}
        ttl: {type: string, example: 10s}
    Lease:
      type: object
      required: [id, ttl, remaining, key_count]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/LeaseID"}
        ttl: {type: string, example: 10s}
        remaining: {type: string, description: the time that is left without a renewal, example: 7.5s}
        owner: {type: string, description: the token that was granted the lease}
        key_count: {type: integer, format: int64, minimum: 0}
        keys: {type: array, description: those that the caller may read, items: {type: string}}
        keys_base64: {type: array, items: {$ref: "#/components/schemas/Base64"}}
    Leases:
      type: object
      required: [leases, more]
      additionalProperties: false
      properties:
        leases: {type: array, items: {$ref: "#/components/schemas/Lease"}}
        more: {type: boolean}
        next: {type: string, description: "the cursor, if there is more"}
    Claim:
      description: the place of a lease in a queue; the response to a lock or a campaign has only the key and the fence
      type: object
      required: [fence]
      oneOf: [{required: [key]}, {required: [key_base64]}]
      properties:
        key: {type: string}
        key_base64: {$ref: "#/components/schemas/Base64"}
        fence: {type: integer, format: int64, minimum: 1, description: the create revision of the key}
        lease: {$ref: "#/components/schemas/LeaseID"}
        value: {type: string}
        value_base64: {$ref: "#/components/schemas/Base64"}
    Lock:
      type: object
      required: [holder, holders, waiters]
      additionalProperties: false
      properties:
        holder: {description: the first of holders, oneOf: [{$ref: "#/components/schemas/Claim"}, {type: "null"}]}
        holders: {type: array, items: {$ref: "#/components/schemas/Claim"}}
        waiters: {type: array, items: {$ref: "#/components/schemas/Claim"}}
    Locks:
      type: object
      required: [locks, more]
      additionalProperties: false
      properties:
        locks:
          type: array
          items:
            type: object
            required: [holder, holders, waiters]
            additionalProperties: false
            properties:
              name: {type: string}
              name_base64: {type: string, contentEncoding: base64, description: instead of a name that is not UTF-8}
              holder: {$ref: "#/components/schemas/Claim"}
              holders: {type: array, items: {$ref: "#/components/schemas/Claim"}}
              waiters: {type: array, items: {$ref: "#/components/schemas/Claim"}}
        more: {type: boolean}
        next: {type: string, description: "the parameter after of the next page, if there are more leases"}
    JobName:
      type: object
      additionalProperties: false
      properties:
        id: {type: string}
        id_base64: {$ref: "#/components/schemas/Base64"}
        key: {type: string}
        key_base64: {$ref: "#/components/schemas/Base64"}
    Job:
      type: object
      required: [fence, attempt]
      additionalProperties: false
      properties:
        id: {type: string}
        id_base64: {$ref: "#/components/schemas/Base64"}
        key: {type: string}
        key_base64: {$ref: "#/components/schemas/Base64"}
        claim: {type: string}
        claim_base64: {$ref: "#/components/schemas/Base64"}
        value: {type: string}
        value_base64: {$ref: "#/components/schemas/Base64"}
        fence: {type: integer, format: int64, minimum: 0}
        attempt: {type: integer, format: int64, minimum: 0}
        content_type: {type: string}
    JobHolder:
      type: object
      required: [fence, attempt]
      additionalProperties: false
      properties:
        id: {type: string}
        id_base64: {$ref: "#/components/schemas/Base64"}
        worker: {type: string}
        worker_base64: {$ref: "#/components/schemas/Base64"}
        fence: {type: integer, format: int64, minimum: 0}
        attempt: {type: integer, format: int64, minimum: 0}
        lease: {$ref: "#/components/schemas/LeaseID"}
        expires_at: {type: string, format: date-time}
    QueueStatus:
      type: object
      required: [waiting, taken, dead, holders]
      additionalProperties: false
      properties:
        waiting: {type: integer, format: int64, minimum: 0}
        taken: {type: integer, format: int64, minimum: 0}
        dead: {type: integer, format: int64, minimum: 0}
        holders: {type: array, items: {$ref: "#/components/schemas/JobHolder"}}
        delayed: {type: integer, format: int64, minimum: 0}
        oldest_age_ms: &oldestAge
          type: integer
          format: int64
          minimum: 0
          description: the time since the first waiting job was added or became due
        dead_jobs: {type: array, items: {$ref: "#/components/schemas/DeadJob"}}
    DeadJob:
      type: object
      additionalProperties: false
      properties:
        id: {type: string}
        id_base64: {$ref: "#/components/schemas/Base64"}
        reason: {type: string}
        reason_base64: {$ref: "#/components/schemas/Base64"}
    QueueList:
      type: object
      required: [queues, more]
      additionalProperties: false
      properties:
        queues:
          type: array
          items:
            type: object
            required: [waiting, delayed, taken, dead, oldest_age_ms]
            additionalProperties: false
            properties:
              name: {type: string}
              name_base64: {$ref: "#/components/schemas/Base64"}
              waiting: {type: integer, format: int64, minimum: 0}
              delayed: {type: integer, format: int64, minimum: 0}
              taken: {type: integer, format: int64, minimum: 0}
              dead: {type: integer, format: int64, minimum: 0}
              oldest_age_ms: *oldestAge
        more: {type: boolean}
    Retried:
      type: object
      required: [returned, skipped]
      additionalProperties: false
      properties:
        returned: {type: integer, format: int64, minimum: 0}
        skipped: {type: integer, format: int64, minimum: 0, description: "jobs that stay dead, because another job has their id or they have changed"}
    ElectionLine:
      oneOf:
        - allOf: [{$ref: "#/components/schemas/Claim"}, {type: object, required: [type, revision], properties: {type: {const: leader}, revision: {$ref: "#/components/schemas/Revision"}}}]
        - {type: object, required: [type, revision], additionalProperties: false, properties: {type: {type: string, enum: [vacant, progress]}, revision: {$ref: "#/components/schemas/Revision"}}}
        - {type: object, required: [type, code], additionalProperties: false, properties: {type: {const: error}, code: {$ref: "#/components/schemas/Code"}, detail: {type: string}, oldest_revision: {$ref: "#/components/schemas/Revision"}}}
    Quota:
      description: the maximum number of keys, and of bytes of keys and values; a missing field is no limit
      type: object
      additionalProperties: false
      properties:
        keys: {type: integer, format: int64, minimum: 0}
        bytes: {type: integer, format: int64, minimum: 0}
    DirectoryQuota:
      type: object
      oneOf: [{required: [prefix]}, {required: [prefix_base64]}]
      additionalProperties: false
      properties:
        keys: {type: integer, format: int64, minimum: 0}
        bytes: {type: integer, format: int64, minimum: 0}
        prefix: {type: string, description: a directory, example: app/}
        prefix_base64: {type: string, format: byte}
    TopRow:
      type: object
      required: [reads, writes, bytes]
      additionalProperties: false
      properties:
        name: {type: string, description: cut off after 256 bytes; the total has none}
        name_base64: {type: string, contentEncoding: base64}
        reads: {type: number}
        writes: {type: number}
        bytes: {type: number}
    Directory:
      type: object
      required: [keys, bytes]
      oneOf: [{required: [prefix]}, {required: [prefix_base64]}]
      additionalProperties: false
      properties:
        prefix: {type: string}
        prefix_base64: {type: string, format: byte}
        keys: {type: integer, format: int64, minimum: 0}
        bytes: {type: integer, format: int64, minimum: 0, description: of keys and values}
        quota: {$ref: "#/components/schemas/Quota"}
    SHA256: {type: string, pattern: '^[0-9a-fA-F]{64}$', description: of the token}
    Rule:
      description: permissions on the keys with a prefix; of several rules the one with the longest prefix decides
      type: object
      required: [rights]
      anyOf: [{required: [prefix]}, {required: [prefix_base64]}, {required: [all]}]
      not: {required: [prefix, prefix_base64]}
      additionalProperties: false
      properties:
        prefix: {type: string, description: empty only with all}
        prefix_base64: {$ref: "#/components/schemas/Base64"}
        all: {type: boolean, description: the rule is for all keys}
        rights: {type: array, uniqueItems: true, items: {type: string, enum: [read, write, delete, watch]}}
    RangeRules:
      description: permissions on the keys from start to before end, which add to those of the prefixes
      type: array
      items:
        type: object
        required: [rights]
        additionalProperties: false
        properties:
          start: {type: string}
          start_base64: {$ref: "#/components/schemas/Base64"}
          end: {type: string}
          end_base64: {$ref: "#/components/schemas/Base64"}
          unbounded: {type: boolean, description: "start or end may be empty or missing, which means no bound"}
          rights: {type: array, uniqueItems: true, items: {type: string, enum: [read, write, delete, watch]}}
    AccessState:
      type: object
      required: [auth_enabled, auth_revision, policies, tokens]
      additionalProperties: false
      properties:
        auth_enabled: {type: boolean}
        auth_revision: {type: integer, format: int64, minimum: 1}
        never_revoked: {type: boolean, description: no token was revoked or got another secret}
        policies: {type: array, items: {$ref: "#/components/schemas/Policy"}}
        tokens: {type: array, items: {$ref: "#/components/schemas/Token"}}
    ClusterRights: {type: array, uniqueItems: true, items: {type: string, enum: [members, snapshots, auth, debug, compact, audit]}}
    PolicyForm:
      type: object
      additionalProperties: false
      properties:
        prefixes: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/Rule"}}
        ranges: {$ref: "#/components/schemas/RangeRules"}
        cluster: {$ref: "#/components/schemas/ClusterRights"}
    Policy:
      type: object
      required: [name, prefixes, cluster]
      additionalProperties: false
      properties:
        name: {type: string}
        prefixes: {type: array, items: {$ref: "#/components/schemas/Rule"}}
        ranges: {$ref: "#/components/schemas/RangeRules"}
        cluster: {$ref: "#/components/schemas/ClusterRights"}
    TokenForm:
      type: object
      anyOf: [{required: [policy, sha256]}, {required: [policies, sha256]}, {required: [rotate, sha256]}, {required: [user]}]
      additionalProperties: false
      properties:
        policy: {type: string}
        policies: {type: array, items: {type: string}, description: further policies}
        user: {type: boolean, description: "a user of etcd's API; without sha256 it keeps its secret and its logins, unless its password changes"}
        password_hash: {type: string, description: the bcrypt hash of a user's password}
        logins_since:
          type: integer
          format: int64
          minimum: 0
          description: the oldest auth_revision of a valid login of another cluster's user
        rotate: {type: boolean, description: change only the sha256 of an existing token}
        sha256: {$ref: "#/components/schemas/SHA256"}
        expires_at: {type: string, format: date-time}
    Token:
      type: object
      required: [name, policy]
      additionalProperties: false
      properties:
        name: {type: string}
        policy: {type: string, description: "the first policy; empty if the token has none"}
        policies: {type: array, items: {type: string}, description: all policies of a token with several}
        user: {type: boolean}
        password_hash: {type: string, description: only in /v1/auth/state}
        expires_at: {type: string, format: date-time}
    End:
      type: object
      required: [end]
      additionalProperties: false
      properties:
        end: {const: true}
        count: {type: integer, format: int64, minimum: 0}
        revision: {$ref: "#/components/schemas/Revision"}
    RangeLine:
      oneOf:
        - {$ref: "#/components/schemas/Item"}
        - {type: object, required: [common_prefix], additionalProperties: false, properties: {common_prefix: {type: string}}}
        - {type: object, required: [common_prefix_base64], additionalProperties: false, properties: {common_prefix_base64: {$ref: "#/components/schemas/Base64"}}}
        - {$ref: "#/components/schemas/End"}
        - {type: object, required: [error], additionalProperties: false, properties: {error: {$ref: "#/components/schemas/Problem"}}}
    LoadLine:
      oneOf:
        - description: a put; revisions and version have no effect, but a line with a revision and a lease is skipped
          type: object
          oneOf: [{required: [key]}, {required: [key_base64]}]
          anyOf: [{required: [value]}, {required: [value_base64]}]
          not: {anyOf: [{required: [value, value_base64]}, {required: [ttl, expires_at]}]}
          additionalProperties: false
          properties:
            key: {type: string, minLength: 1}
            key_base64: {$ref: "#/components/schemas/Base64"}
            value: {type: string}
            value_base64: {$ref: "#/components/schemas/Base64"}
            ttl: {$ref: "#/components/schemas/TTL"}
            expires_at: {type: string, format: date-time}
            content_type: {type: string}
            lease: {$ref: "#/components/schemas/LeaseID"}
            create_revision: {$ref: "#/components/schemas/Revision"}
            mod_revision: {$ref: "#/components/schemas/Revision"}
            version: {type: integer, format: int64, minimum: 0}
            requires_tokens: {type: boolean}
        - {type: object, required: [delete], additionalProperties: false, properties: {delete: {type: string, minLength: 1}}}
        - {type: object, required: [delete_base64], additionalProperties: false, properties: {delete_base64: {$ref: "#/components/schemas/Base64"}}}
        - {type: object, required: [begin], properties: {begin: {const: true}}}
        - {$ref: "#/components/schemas/End"}
    Event:
      type: object
      required: [type, revision, mod_revision]
      oneOf: [{required: [key]}, {required: [key_base64]}]
      additionalProperties: false
      properties:
        type: {type: string, enum: [put, delete, expire]}
        revision: {$ref: "#/components/schemas/Revision"}
        key: {type: string, minLength: 1}
        key_base64: {$ref: "#/components/schemas/Base64"}
        value: {type: string}
        value_base64: {$ref: "#/components/schemas/Base64"}
        create_revision: {$ref: "#/components/schemas/Revision"}
        mod_revision: {$ref: "#/components/schemas/Revision"}
        version: {type: integer, format: int64, minimum: 1}
        content_type: {type: string}
        expires_at: {type: string, format: date-time}
        lease: {$ref: "#/components/schemas/LeaseID"}
        omitted_bytes: {type: integer, format: int64, minimum: 1, description: "with Sett-Sizes: what the value lacks at its end"}
        previous: {$ref: "#/components/schemas/ItemOrNull"}
        last: {const: true, description: this event is the last of its revision}
        time: {type: string, format: date-time, description: time of day by the majority of the voters}
        approximate: {const: true, description: "an early version has made the revision, up to 5 s before this time"}
        author: {type: string, description: "the token, the user or the client's address; needs the permission audit"}
        cause: {type: string, enum: [expiry, lease-end, restore, undo], description: absent for an ordinary write}
    Moment: {type: string, description: "RFC 3339, a time in UTC without a zone, a duration before now, or now", example: 10m}
    RevisionSummary:
      type: object
      required: [revision, keys]
      additionalProperties: false
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        time: {type: string, format: date-time, description: time of day by the majority of the voters}
        approximate: {const: true, description: "an early version has made the revision, up to 5 s before this time"}
        author: {type: string, description: "the token, the user or the client's address; needs the permission audit"}
        cause: {type: string, enum: [expiry, lease-end, restore, undo], description: absent for an ordinary write}
        created: {type: integer, format: int64, minimum: 1}
        updated: {type: integer, format: int64, minimum: 1}
        deleted: {type: integer, format: int64, minimum: 1}
        expired: {type: integer, format: int64, minimum: 1}
        only_claims: {const: true, description: "all keys are claims of locks or elections, which an undo skips"}
        prefix: {type: string, description: the directory that has all keys}
        prefix_base64: {$ref: "#/components/schemas/Base64"}
        keys:
          type: array
          items:
            type: object
            required: [kind]
            additionalProperties: false
            properties:
              key: {type: string}
              key_base64: {$ref: "#/components/schemas/Base64"}
              kind: {type: string, enum: [create, update, delete, expire]}
    UndoLine:
      type: object
      oneOf: [{required: [begin]}, {required: [action]}, {required: [end]}, {required: [error]}]
      additionalProperties: false
      properties:
        begin: {const: true}
        end: {const: true}
        from: {$ref: "#/components/schemas/Revision"}
        to: {$ref: "#/components/schemas/Revision"}
        key: {type: string}
        key_base64: {$ref: "#/components/schemas/Base64"}
        action: {type: string, enum: [return, revert, remove, skip]}
        reason: {type: string, enum: [changed, lease-ended, foreign-lease, expired, too-large, claim]}
        state_at: {type: integer, format: int64, description: "the revision whose state the key gets; default the one before from"}
        returned: {type: integer, format: int64, minimum: 1}
        reverted: {type: integer, format: int64, minimum: 1}
        removed: {type: integer, format: int64, minimum: 1}
        skipped: {type: integer, format: int64, minimum: 1}
        torn: {type: integer, format: int64, minimum: 1, description: the first revision of which only a part is selected}
        revisions: {type: array, description: those that the undo has made, items: {$ref: "#/components/schemas/Revision"}}
        error: {$ref: "#/components/schemas/Problem"}
    WatchLine:
      oneOf:
        - {$ref: "#/components/schemas/Event"}
        - {type: object, required: [type, revision], additionalProperties: false, properties: {type: {const: progress}, revision: {$ref: "#/components/schemas/Revision"}}}
        - {type: object, required: [type, revision], additionalProperties: false, properties: {type: {const: restored}, revision: {$ref: "#/components/schemas/Revision"}}}
        - {type: object, required: [type, revision], additionalProperties: false, properties: {type: {type: string, enum: [reset, loading, synced]}, revision: {$ref: "#/components/schemas/Revision"}}}
        - type: object
          required: [type, code]
          additionalProperties: false
          properties:
            type: {const: error}
            code: {$ref: "#/components/schemas/Code"}
            detail: {type: string}
            oldest_revision: {$ref: "#/components/schemas/Revision"}
    Txn:
      type: object
      additionalProperties: false
      properties:
        if: {type: array, items: {$ref: "#/components/schemas/Condition"}}
        then: {type: array, items: {$ref: "#/components/schemas/Operation"}}
        else: {type: array, items: {$ref: "#/components/schemas/Operation"}}
    Compare:
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties:
        eq: {$ref: "#/components/schemas/Revision"}
        ne: {$ref: "#/components/schemas/Revision"}
        lt: {$ref: "#/components/schemas/Revision"}
        gt: {$ref: "#/components/schemas/Revision"}
        le: {$ref: "#/components/schemas/Revision"}
        ge: {$ref: "#/components/schemas/Revision"}
    CompareText:
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties: {eq: {type: string}, ne: {type: string}, lt: {type: string}, gt: {type: string}, le: {type: string}, ge: {type: string}}
    CompareInteger:
      description: compares the decimal integer in the value; an absent key is 0, and any other value is a conflict
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties:
        eq: {type: integer, format: int64}
        ne: {type: integer, format: int64}
        lt: {type: integer, format: int64}
        gt: {type: integer, format: int64}
        le: {type: integer, format: int64}
        ge: {type: integer, format: int64}
    Condition:
      description: on one key, or on every key of a range; an absent one compares as revision and version 0 and lease none, and fails every comparison of its value with text
      type: object
      minProperties: 2
      maxProperties: 3
      oneOf: [{required: [mod_revision]}, {required: [create_revision]}, {required: [version]}, {required: [value]}, {required: [value_base64]}, {required: [lease]}, {required: [fence]}, {required: [exists]}]
      additionalProperties: false
      properties:
        key: {type: string, minLength: 1}
        key_base64: {$ref: "#/components/schemas/Base64"}
        prefix: {type: string}
        prefix_base64: {$ref: "#/components/schemas/Base64"}
        start: {type: string}
        start_base64: {$ref: "#/components/schemas/Base64"}
        end: {type: string}
        end_base64: {$ref: "#/components/schemas/Base64"}
        mod_revision: {$ref: "#/components/schemas/Compare"}
        create_revision: {$ref: "#/components/schemas/Compare"}
        version: {$ref: "#/components/schemas/Compare"}
        value: {anyOf: [{$ref: "#/components/schemas/CompareText"}, {$ref: "#/components/schemas/CompareInteger"}]}
        value_base64: {$ref: "#/components/schemas/CompareText"}
        lease: {$ref: "#/components/schemas/CompareText"}
        fence: {type: integer, format: int64, minimum: 1, description: the lock with this key and this fence is still held}
        exists: {type: boolean}
    KeyOnly:
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties:
        key: {type: string, minLength: 1}
        key_base64: {$ref: "#/components/schemas/Base64"}
    Operation:
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties:
        txn: {type: object, description: "a nested Txn, at most 16 levels in all", additionalProperties: false, properties: {if: {type: array}, then: {type: array}, else: {type: array}}}
        put:
          type: object
          oneOf: [{required: [key]}, {required: [key_base64]}]
          anyOf: [{required: [value]}, {required: [value_base64]}, {required: [keep_value]}]
          not: {required: [value, value_base64]}
          additionalProperties: false
          properties:
            key: {type: string, minLength: 1}
            key_base64: {$ref: "#/components/schemas/Base64"}
            value: {type: string}
            value_base64: {$ref: "#/components/schemas/Base64"}
            ttl: {$ref: "#/components/schemas/TTL"}
            content_type: {type: string, maxLength: 255}
            lease: {$ref: "#/components/schemas/LeaseID"}
            keep_value: {type: boolean}
            keep_lease: {type: boolean}
        append:
          type: object
          oneOf: [{required: [key]}, {required: [key_base64]}]
          anyOf: [{required: [value]}, {required: [value_base64]}]
          not: {required: [value, value_base64]}
          additionalProperties: false
          properties:
            key: {type: string, minLength: 1}
            key_base64: {$ref: "#/components/schemas/Base64"}
            value: {type: string}
            value_base64: {$ref: "#/components/schemas/Base64"}
        incr:
          type: object
          oneOf: [{required: [key]}, {required: [key_base64]}]
          additionalProperties: false
          properties:
            key: {type: string, minLength: 1}
            key_base64: {$ref: "#/components/schemas/Base64"}
            by: {type: integer, format: int64, default: 1}
            min: {type: integer, format: int64, description: a smaller sum fails the transaction}
            max: {type: integer, format: int64, description: a greater sum fails the transaction}
            ttl: {$ref: "#/components/schemas/TTL"}
        enqueue:
          type: object
          allOf:
            - oneOf: [{required: [queue]}, {required: [queue_base64]}]
            - oneOf: [{required: [value]}, {required: [value_base64]}]
          additionalProperties: false
          properties:
            queue: {type: string}
            queue_base64: {$ref: "#/components/schemas/Base64"}
            value: {type: string}
            value_base64: {$ref: "#/components/schemas/Base64"}
            content_type: {type: string}
            ttl: {$ref: "#/components/schemas/TTL"}
            delay: {type: [string, number], description: no worker gets the job before this time has passed}
        touch:
          type: object
          required: [ttl]
          oneOf: [{required: [key]}, {required: [key_base64]}]
          additionalProperties: false
          properties:
            key: {type: string, minLength: 1}
            key_base64: {$ref: "#/components/schemas/Base64"}
            ttl: {$ref: "#/components/schemas/TTL"}
        get: {$ref: "#/components/schemas/KeyOnly"}
        range:
          type: object
          additionalProperties: false
          properties:
            prefix: {type: string}
            prefix_base64: {$ref: "#/components/schemas/Base64"}
            start: {type: string}
            start_base64: {$ref: "#/components/schemas/Base64"}
            end: {type: string}
            end_base64: {$ref: "#/components/schemas/Base64"}
            limit: {type: integer, minimum: 1, maximum: 10000, default: 1000}
            reverse: {type: boolean}
            keys_only: {type: boolean}
            sort: {type: string, enum: [key, version, create_revision, mod_revision, value]}
            revision: {$ref: "#/components/schemas/Revision"}
            min_mod_revision: {$ref: "#/components/schemas/Revision"}
            max_mod_revision: {$ref: "#/components/schemas/Revision"}
            min_create_revision: {$ref: "#/components/schemas/Revision"}
            max_create_revision: {$ref: "#/components/schemas/Revision"}
            count: {type: boolean, description: the result's count is that of the whole range}
            count_only: {type: boolean}
        delete:
          description: a key, or a range
          type: object
          minProperties: 1
          maxProperties: 2
          additionalProperties: false
          properties:
            key: {type: string, minLength: 1}
            key_base64: {$ref: "#/components/schemas/Base64"}
            prefix: {type: string, minLength: 1}
            prefix_base64: {$ref: "#/components/schemas/Base64"}
            start: {type: string, minLength: 1}
            start_base64: {$ref: "#/components/schemas/Base64"}
            end: {type: string, minLength: 1}
            end_base64: {$ref: "#/components/schemas/Base64"}
            all: {type: boolean, description: all keys}
    TxnResult:
      type: object
      required: [succeeded, revision, results]
      additionalProperties: false
      properties:
        succeeded: {type: boolean, description: whether the conditions held}
        revision: {$ref: "#/components/schemas/Revision"}
        results: {type: array, items: {$ref: "#/components/schemas/OperationResult"}}
    OperationResult:
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties:
        txn: {type: object, required: [succeeded, results], additionalProperties: false, properties: {succeeded: {type: boolean}, results: {type: array, description: each is an OperationResult}}}
        put: {$ref: "#/components/schemas/Written"}
        append: {$ref: "#/components/schemas/Written"}
        incr: {type: object, required: [value], additionalProperties: false, properties: {value: {type: integer, format: int64}}}
        enqueue:
          type: object
          required: [mod_revision]
          additionalProperties: false
          properties:
            id: {type: string}
            id_base64: {$ref: "#/components/schemas/Base64"}
            mod_revision: {$ref: "#/components/schemas/Revision"}
        touch: {type: object, required: [mod_revision], additionalProperties: false, properties: {mod_revision: {$ref: "#/components/schemas/Revision"}}}
        get: {$ref: "#/components/schemas/ItemOrNull"}
        range:
          type: object
          required: [items, count, more]
          additionalProperties: false
          properties:
            items: {type: array, items: {$ref: "#/components/schemas/Item"}}
            count: {type: integer, format: int64, minimum: 0}
            more: {type: boolean}
        delete: {type: object, required: [deleted], additionalProperties: false, properties: {deleted: {type: integer, format: int64, minimum: 0}}}
    Written:
      type: object
      required: [created, mod_revision]
      additionalProperties: false
      properties:
        created: {type: boolean}
        mod_revision: {$ref: "#/components/schemas/Revision"}
    Code:
      type: string
      enum: [invalid-argument, unauthenticated, forbidden, not-found, method-not-allowed, conflict, standby, compacted, precondition-failed, too-large, overloaded, outcome-unknown, timeout, no-leader, not-ready, disk-full, quota-exceeded, internal, corruption]
    Problem:
      type: object
      required: [type, title, status, code]
      additionalProperties: false
      properties:
        type: {type: string, format: uri}
        title: {type: string}
        status: {type: integer, minimum: 400, maximum: 599}
        detail: {type: string, description: for people; says what to do}
        instance: {type: string}
        code: {$ref: "#/components/schemas/Code"}
        reason: {type: string, description: "tells errors with the same code apart: no-lease, lease-exists, lock-held, not-holder, vacant, out-of-bounds, future-revision, forgotten, no-token, bad-login; from a probe, the name of the first failed check"}
        hint: {type: string, description: "the remedy or parameter that the detail mentions: token, retry-later, readiness, same-key, timeout, pages, partial, force, limits, parameter, unknown-parameter, unknown-route, json"}
        hint_text: {type: string, description: "the part of the detail that words the hint, for clients that replace it by their own words; absent if that is the whole detail"}
        param: {type: string, description: "the parameter of the hint, or the JSON pointer of a bad value"}
        outcome: {type: string, enum: [not-applied, unknown], description: "of a write: not-applied is certain; unknown means that it may have been applied"}
        request_id: {type: string}
        leader: {type: string}
        current_revision: {$ref: "#/components/schemas/Revision"}
        oldest_revision: {$ref: "#/components/schemas/Revision"}
        restored_at: {type: integer, format: int64, minimum: 1, description: the revision of a restore that has replaced the history}
        line: {type: integer, format: int64, minimum: 1, description: the bad line of a bulk load}
        applied: {type: integer, format: int64, minimum: 0, description: how many lines of a bulk load were applied}
    Member:
      type: object
      required: [id, server_id, raft_addr, http_addr, gossip_addr, voter, state, role, last_contact_ms, applied_index, lag, version]
      additionalProperties: false
      properties:
        id: {type: string}
        server_id: {type: string}
        raft_addr: {type: string}
        http_addr: {type: string}
        gossip_addr: {type: string}
        voter: {type: boolean}
        state: {type: string, enum: [alive, suspect, gone, unstarted, ""]}
        role: {type: string, enum: [leader, follower, candidate, ""]}
        last_contact_ms: {type: integer, format: int64, minimum: -1}
        applied_index: {type: integer, format: int64, minimum: 0}
        lag: {type: integer, format: int64, minimum: 0}
        version: {type: string}
        install:
          description: progress of the snapshot that the member is receiving; absent if there is none
          type: object
          required: [received_bytes, total_bytes]
          additionalProperties: false
          properties:
            received_bytes: {type: integer, format: int64, minimum: 0}
            total_bytes: {type: integer, format: int64, minimum: 1}
    Cluster:
      type: object
      required: [id, name, leader, term, feature_level, members, settings]
      additionalProperties: false
      properties:
        id: {type: string}
        name: {type: string}
        leader: {type: string}
        term: {type: integer, format: int64, minimum: 0}
        feature_level: {type: integer, format: int64, minimum: 0, description: "which commands and formats all members know; it rises by itself once every member's version has a higher one"}
        members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        unstarted: {type: array, items: {$ref: "#/components/schemas/Member"}, description: members that wait for their nodes and don't count for the quorum}
        settings: {$ref: "#/components/schemas/Settings"}
        health: {$ref: "#/components/schemas/ClusterHealth"}
    ClusterHealth:
      type: object
      required: [quorum, nodes]
      additionalProperties: false
      properties:
        quorum: {type: boolean, description: a majority of the voters has confirmed the leader since the request arrived and stores its log}
        reason: {type: string, description: "without a quorum: the cause and the remedy"}
        findings: {$ref: "#/components/schemas/Findings"}
        margin:
          type: object
          description: how far the cluster is from the loss of its quorum; only with a quorum
          required: [voters, ready, may_fail]
          additionalProperties: false
          properties:
            voters: {type: integer, format: int64}
            ready: {type: integer, format: int64, description: the voters that respond and pass their readiness checks}
            may_fail: {type: integer, format: int64, description: how many more voters may fail}
            gone: {type: array, items: {type: string}, description: "the voters that don't respond"}
            cuts:
              type: array
              description: the links between ready voters that have failed their test, which lower may_fail
              items:
                type: object
                required: [from, to]
                additionalProperties: false
                properties: {from: {type: string}, to: {type: string}, timed_out: {type: boolean, description: the test has only run out of time}}
        nodes:
          type: array
          items:
            type: object
            required: [id, server_id, responded]
            additionalProperties: false
            properties:
              id: {type: string}
              server_id: {type: string}
              responded: {type: boolean}
              problem: {type: string, description: "if it did not respond: the cause and the remedy"}
              remedy: {type: string, description: the last part of problem}
              other_cluster: {type: string, description: "the cluster of the node at the member's address, if that is another one"}
              seceded: {type: boolean, description: "that node has the member's name or server id, and knows a leader"}
              unreached: {type: array, items: {type: string}, description: the server ids of the voters that did not respond to this voter}
              timed_out: {type: array, items: {type: string}, description: those of them whose test has only run out of time}
              status: {$ref: "#/components/schemas/Status"}
              checks:
                type: array
                description: its readiness checks
                items: {type: object, required: [name, ok], additionalProperties: false, properties: {name: {type: string}, ok: {type: boolean}, detail: {type: string}, finding: {type: string}}}
              activity:
                type: object
                description: counts of the requests of its clients, in both APIs, without streams and requests about the cluster; needs the permission debug
                required: [elapsed_ms, bounds_us, reads, writes, failed]
                additionalProperties: false
                properties:
                  elapsed_ms: {type: integer, format: int64, description: the time since the counts began}
                  bounds_us: {type: array, items: {type: integer, format: int64}, description: the upper bounds of the durations in microseconds}
                  reads: {type: array, items: {type: integer, format: int64}, description: "a count for each bound, and one for slower requests"}
                  writes: {type: array, items: {type: integer, format: int64}, description: as reads}
                  failed: {type: integer, format: int64, description: the requests among them that the cluster could not serve}
              backups:
                type: object
                description: its scheduled backups since its start, if it has a backup-target
                required: [interval_s, failures]
                additionalProperties: false
                properties:
                  interval_s: {type: integer, format: int64}
                  verified_at: {type: string, format: date-time, description: when it last read a backup back and verified it}
                  failures: {type: integer, format: int64}
                  changes_interval_s: {type: integer, format: int64, description: absent without continuous backup}
                  saved_at: {type: string, format: date-time, description: "when it last had all changes at the target, as the leader"}
                  failing: {type: boolean, description: "it leads, and the target is behind or fails its check"}
                  keys: {type: string, description: a hash of the public keys in its backup-key-file}
    Settings:
      type: object
      required: [history_retention, history_retention_bytes, max_key_bytes, max_value_bytes, max_request_bytes]
      additionalProperties: false
      properties:
        history_retention: {type: string, example: 1h}
        history_retention_bytes: {type: integer, format: int64, minimum: 0}
        max_key_bytes: {type: integer, minimum: 64, maximum: 28672}
        max_value_bytes: {type: integer, minimum: 64, maximum: 33554432}
        max_request_bytes: {type: integer, minimum: 1048576, maximum: 67108864}
        max_revision_keys: {type: integer, minimum: 100000, maximum: 10000000}
        undo_window: {type: string, example: 24h}
        undo_window_bytes: {type: integer, format: int64, minimum: 1048576}
        preferred_leaders: {type: string, example: "node1,node2", description: absent if no node is preferred}
    SettingsChange:
      type: object
      additionalProperties: false
      properties:
        history_retention: {type: [string, number], description: a duration or seconds, example: 7d}
        history_retention_bytes: {type: [integer, string], format: int64, minimum: 0, description: 'bytes, a size with a unit, or none'}
        max_key_bytes: {type: [integer, string], pattern: '^[0-9.]+[KM]i?B?$', minimum: 64, maximum: 28672}
        max_value_bytes: {type: [integer, string], pattern: '^[0-9.]+[KM]i?B?$', minimum: 64, maximum: 33554432, example: 8MiB}
        max_request_bytes: {type: [integer, string], pattern: '^[0-9.]+[KM]i?B?$', minimum: 1048576, maximum: 67108864}
        max_revision_keys: {type: integer, minimum: 100000, maximum: 10000000}
        undo_window: {type: [string, number], description: "a duration or seconds; 0 turns it off", example: 3d}
        undo_window_bytes: {type: [integer, string], format: int64, minimum: 1048576, example: 8GiB}
        preferred_leaders: {type: string, example: "", description: "ids of voters, separated by commas; empty for none"}
    StandbyPhase: {type: string, enum: [following, draining, drained, promoting, aborting, fenced]}
    Restores:
      type: object
      required: [in_flight, last_undo, version]
      additionalProperties: false
      properties:
        last:
          type: object
          description: the newest restore of all data; absent if there was none
          required: [revision, keys, sha256]
          additionalProperties: false
          properties:
            revision: {type: integer, format: int64, minimum: 1}
            keys: {type: integer, format: int64, minimum: 0}
            sha256: {type: string}
            origin:
              type: object
              description: the cluster that made the backup, and the revision there
              required: [cluster_id, revision]
              additionalProperties: false
              properties: {cluster_id: {type: string}, revision: {type: integer, format: int64}}
        in_flight: {type: boolean, description: "the cluster loads a backup, to which it may still switch"}
        last_undo: {type: integer, format: int64, minimum: 0, description: the newest revision of an undo}
        version: {type: integer, format: int64, minimum: 0, description: counts the changes of rolling}
        rolling: {$ref: "#/components/schemas/RollingRestore"}
    RollingRecord:
      type: object
      required: [version]
      additionalProperties: false
      properties:
        version: {type: integer, format: int64, minimum: 1, description: "one above the cluster's"}
        rolling: {$ref: "#/components/schemas/RollingRestore"}
    RollingRestore:
      type: object
      description: absent unless a rolling restore is unfinished
      additionalProperties: false
      properties:
        runner: {type: string, description: changes when another machine takes the work over}
        backup: {type: string}
        began: {type: string, format: date-time}
        base: {type: integer, format: int64, minimum: 0, description: the revision of the last restore that the run has seen}
        undo: {type: integer, format: int64, minimum: 0, description: last_undo before the restore}
        restored: {type: boolean}
        done: {type: array, items: {type: string}}
        left:
          type: array
          items:
            type: object
            required: [id]
            additionalProperties: false
            properties: {id: {type: string}, server_id: {type: string}, voter: {type: boolean}}
        step: {type: string, enum: ["", removing, replaced], description: the progress of the first node in left}
    StandbySource:
      type: object
      required: [kind, endpoints]
      additionalProperties: false
      properties:
        kind: {type: string, enum: [etcd, sett]}
        endpoints: {type: array, minItems: 1, items: {type: string}}
        ca: {type: string, description: PEM}
        cert: {type: string, description: PEM}
        key: {type: string, description: PEM}
        user: {type: string}
        password: {type: string}
        token: {type: string}
        discard: {type: boolean, description: replace the copy although the source went back in time}
        replace: {type: boolean, description: take the place of the present standby of a source of Sett}
    Standby:
      type: object
      description: A cluster that takes writes has no phase. After a switch it still names the other cluster.
      required: [copied, revision, source_revision, lag_seconds]
      additionalProperties: false
      properties:
        fork:
          type: object
          description: where the last forced switch has parted this cluster from its source
          required: [common_revision, resumed_revision]
          additionalProperties: false
          properties: {common_revision: {type: integer, format: int64}, resumed_revision: {type: integer, format: int64}}
        phase: {$ref: "#/components/schemas/StandbyPhase"}
        kind: {type: string, enum: [etcd, sett]}
        source_id: {type: string}
        endpoints: {type: array, items: {type: string}}
        members: {type: array, items: {type: string}, description: the other endpoints that the standby has learned}
        inactive: {type: boolean, description: "the cluster takes writes, but fails /readyz?active"}
        fences_on_return: {type: boolean, description: the source would be fenced if it returned after a forced switch}
        copied: {type: boolean, description: the standby has a complete copy}
        copy:
          type: object
          description: the progress of a copy
          required: [keys, all, bytes]
          additionalProperties: false
          properties: {reason: {type: string}, keys: {type: integer, format: int64}, all: {type: integer, format: int64}, bytes: {type: integer, format: int64}}
        revision: {$ref: "#/components/schemas/Revision"}
        source_revision: {$ref: "#/components/schemas/Revision"}
        lag_seconds: {type: number, description: the age of the oldest change that the standby may lack}
        findings: {$ref: "#/components/schemas/Findings"}
        comparison:
          type: object
          required: [time, revision, keys]
          additionalProperties: false
          properties:
            time: {type: string, format: date-time}
            revision: {$ref: "#/components/schemas/Revision"}
            keys: {type: integer, format: int64}
            difference: {type: string, description: absent if both sides were equal}
        problem: {type: string, description: why the standby needs attention}
    Status:
      type: object
      required: [id, server_id, role, term, leader, commit_index, applied_index, last_log_index, snapshot_index, revision, oldest_revision, keys, digest, disk, version, feature_level, uptime_s]
      additionalProperties: false
      properties:
        id: {type: string}
        server_id: {type: string}
        role: {type: string, enum: [leader, follower, candidate]}
        term: {type: integer, format: int64, minimum: 0}
        leader: {type: string}
        commit_index: {type: integer, format: int64, minimum: 0}
        applied_index: {type: integer, format: int64, minimum: 0}
        last_log_index: {type: integer, format: int64, minimum: 0}
        snapshot_index: {type: integer, format: int64, minimum: 0}
        revision: {$ref: "#/components/schemas/Revision"}
        oldest_revision: {$ref: "#/components/schemas/Revision"}
        keys: {type: integer, format: int64, minimum: 0}
        digest:
          type: object
          required: [revision, hash, content_hash]
          additionalProperties: false
          properties:
            revision: {$ref: "#/components/schemas/Revision"}
            hash: {type: string, description: Empty without the debug permission.}
            content_hash: {type: string, description: Empty without the debug permission.}
            verified_at: {type: string, format: date-time}
        disk:
          type: object
          required: [data_bytes, wal_bytes, log_bytes, other_bytes, live_bytes, history_bytes, free_bytes, full]
          additionalProperties: false
          properties:
            data_bytes: {type: integer, format: int64, minimum: 0, description: the data store}
            wal_bytes: {type: integer, format: int64, minimum: 0, description: "the data store's write-ahead log, which data_bytes includes"}
            log_bytes: {type: integer, format: int64, minimum: 0, description: the Raft log}
            other_bytes: {type: integer, format: int64, minimum: 0, description: "a snapshot that is being installed, and data that was set aside"}
            live_bytes: {type: integer, format: int64, minimum: 0, description: "size of the current keys with their values, without overhead"}
            history_bytes: {type: integer, format: int64, minimum: 0, description: "size of the old revisions, without overhead"}
            free_bytes: {type: integer, format: int64, minimum: 0}
            full: {type: boolean}
            replaced_bytes: {type: integer, format: int64, minimum: 0, description: the data that is kept for the undo of restores}
            undo_bytes: {type: integer, format: int64, minimum: 0, description: "the part of history_bytes that is compacted for etcd's clients"}
        version: {type: string}
        feature_level: {type: integer, format: int64, minimum: 0, description: "the cluster's value, as far as this node has applied the log"}
        uptime_s: {type: integer, format: int64, minimum: 0}
        erased_revision: {type: integer, format: int64, description: the revision of the last compaction that erased values}
        features:
          type: object
          description: optional settings of the node, which a standby compares with its own
          properties:
            etcd_api: {type: boolean}
            cert_login: {type: boolean}
            tls: {type: boolean}
            encrypted: {type: boolean}
        oldest_time: {type: string, format: date-time, description: "the time of oldest_revision, back to which an undo reaches"}
        needs_certificate: {type: boolean, description: the node serves no client without a certificate}
        secure: {type: boolean, description: the node has the setting secure}
        findings: {$ref: "#/components/schemas/Findings"}
        discovery:
          type: object
          description: decides which cluster the node finds if it starts with an empty data directory
          required: [bootstrap_expect, has_join]
          additionalProperties: false
          properties:
            bootstrap_expect: {type: integer, format: int64, minimum: 0}
            has_join: {type: boolean}
            join_leads_to: {type: array, items: {type: string}, description: the other running nodes that join names}
            hosts: {type: object, additionalProperties: {type: string}, description: the hosts of join by node}
            other_clusters: {type: array, items: {type: string}, description: addresses of join in other clusters}
        standby:
          type: object
          description: absent if the cluster takes writes, unless its source has returned after a forced switch
          required: [kind, source_id, lag_ms]
          additionalProperties: false
          properties:
            phase: {$ref: "#/components/schemas/StandbyPhase"}
            kind: {type: string}
            source_id: {type: string}
            lag_ms: {type: integer, format: int64}
            compared_at: {type: string, format: date-time, description: when both sides were last equal}
            warning: {type: string}
        backup:
          type: object
          description: "the scheduled backups, if there are any; the leader has the newest state"
          required: [scheduled, encrypted, checks]
          additionalProperties: false
          properties:
            restorable_revision: {type: integer, format: int64, description: absent unless a restore is known to work}
            restorable_time: {type: string, format: date-time, description: when that revision was the newest one}
            scheduled: {type: boolean, description: the cluster or this node has a backup target}
            encrypted: {type: boolean}
            checks: {type: integer, format: int64, description: the checks of the target that this node has finished}
            warning: {type: string, description: a problem that needs an operator}
            notice: {type: string, description: a problem that was repaired in the last hour}
    Findings:
      type: array
      description: the gravest first; docs/reference/findings.md lists the codes, and later versions add some
      items:
        type: object
        required: [code, gravity, message, remedy]
        additionalProperties: false
        properties:
          code: {type: string}
          gravity: {type: string, enum: [advice, warning, grave]}
          node: {type: string, description: absent if the finding is about the whole cluster}
          message: {type: string}
          remedy: {type: string}
          group: {type: string, description: the same in findings that differ only in their node}
    DatabaseStats:
      description: "counters begin at 0 when the node starts; those of the data store also when it installs a snapshot"
      type: object
      required: [lsm_size, vlog_size, pending_writes, num_reads, num_writes, vlog_files_collected]
      properties:
        lsm_size: {type: integer, format: int64, minimum: 0, description: bytes of the tables}
        vlog_size: {type: integer, format: int64, minimum: 0, description: bytes of the value log}
        pending_writes: {type: integer, format: int64, minimum: 0, description: writes in progress}
        num_reads: {type: integer, format: int64, minimum: 0, description: "reads of single keys, or of log entries that were not in memory"}
        num_writes: {type: integer, format: int64, minimum: 0, description: write transactions}
        vlog_files_collected: {type: integer, format: int64, minimum: 0, description: value-log files deleted}
    StorageStats:
      description: the data store, and under log the Raft log
      allOf: [{$ref: "#/components/schemas/DatabaseStats"}]
      required: [log]
      properties:
        log: {allOf: [{$ref: "#/components/schemas/DatabaseStats"}], unevaluatedProperties: false}
      unevaluatedProperties: false
