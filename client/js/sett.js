/**
 * A client for Sett, the replicated key-value store. It needs only the standard library of Node.js 18.
 *
 * Keys and values may be any bytes, and text is stored as UTF-8. Values are returned as Buffers, and keys as strings.
 * In a key that is not UTF-8, the lone surrogates U+DC80 to U+DCFF stand for the bytes above 127.
 * @module
 */

import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { isIPv6 } from "node:net";
import { performance } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";

/** @typedef {string | Uint8Array} Data A key or a value. */

/**
 * A condition, an operation or a result of a transaction, as in the HTTP API. Keys and values in it may be bytes.
 * @typedef {Record<string, any>} Json
 */

/**
 * The keys of a prefix at one revision. Later changes don't touch it.
 * @typedef {{revision: number, items: Map<string, Item>}} Copy
 */

/**
 * A lock or a leadership.
 * @typedef {object} Lock
 * @property {number} fence Is higher than that of every earlier holder.
 * @property {Json} condition With it, a transaction requires that the lock is still held.
 * @property {boolean} held Turns false for good before the lease can expire, and soon after the claim was deleted.
 * @property {AbortSignal} signal Aborts then too, unless the event loop is blocked.
 */

/**
 * @typedef {object} LockOptions
 * @property {number} [ttlMs] If this process dies, the lock is free after this time: 10 s by default.
 * @property {number} [waitMs] After this time without the lock, the error has the reason "lock-held". 0 only tries.
 */

/**
 * A job that a worker has taken.
 * @typedef {object} Job
 * @property {string} id
 * @property {Buffer} value
 * @property {number} attempt Counts from 1.
 * @property {number} fence
 * @property {boolean} held Turns false for good before the claim can expire. Another worker may then get the job.
 * @property {AbortSignal} signal Aborts then too, unless the event loop is blocked.
 */

/** @typedef {(job: Job) => Json[] | void | Promise<Json[] | void>} Work Does a job, and may return operations. */

/**
 * Each option but warn comes by default from the variable that the command sett reads.
 * @typedef {object} Options
 * @property {string | string[]} [endpoints] URLs of nodes: SETT_ENDPOINTS, or 127.0.0.1:8080. One without a scheme
 *   means https if there is a certificate, or if the token would leave this machine. Without a port either, it
 *   means 8080.
 * @property {string} [token] SETT_TOKEN, or the content of SETT_TOKEN_FILE.
 * @property {string} [cacert] The CA certificates, as a file or in PEM: SETT_CACERT, or those of Node.js.
 * @property {string} [cert] A client certificate, likewise: SETT_CERT.
 * @property {string} [key] Its private key, likewise: SETT_KEY.
 * @property {number} [timeoutMs] The deadline of a call: SETT_TIMEOUT, or 10 s. It is 8 minutes at most.
 * @property {(message: string) => void} [warn] Gets the outages and the failed jobs. By default it is console.warn.
 */

/**
 * @typedef {object} Request
 * @property {string} method
 * @property {string} path
 * @property {Record<string, Data | number | undefined>} [query]
 * @property {Data} [body]
 * @property {Record<string, string>} [headers]
 * @property {boolean} [read] The request changes nothing that a repetition could change again.
 * @property {boolean} [stream] The caller reads the body of a success.
 * @property {number} [waitMs] For a lock or a job, in addition to the timeout.
 * @property {number} [timeoutMs] Shortens the client's timeout.
 * @property {AbortSignal} [signal]
 */

/** @typedef {{message: http.IncomingMessage, body: string}} Response */

const MAX_TIMEOUT_MS = 8 * 60_000; // the cluster remembers an idempotency key for ten minutes
const WATCH_SILENCE_MS = 30_000; // a node sends a line at least every 10 s
const LOCK_ROUND_MS = 30_000; // one request waits so long for a lock; a node that hangs delays the waiter no longer
const TAKE_ROUND_MS = 5000; // the same for a job
const TRANSIENT = ["no-leader", "not-ready", "overloaded", "timeout", "standby", "outcome-unknown"];

/** A call has failed. */
export class SettError extends Error {
  /** @param {string} message @param {string} code @param {string} [reason] */
  constructor(message, code, reason = "") {
    super(message);
    this.name = "SettError";
    /**
     * The code of the HTTP API, such as "conflict". Without a node's response it is "not-ready", or "bad-endpoint" if
     * the certificate is wrong or the server is not Sett.
     */
    this.code = code;
    /** The reason of the HTTP API, such as "out-of-bounds", or "". */
    this.reason = reason;
    /**
     * If true, the write may have been applied or may still be, and code is "outcome-unknown". Otherwise the call has
     * changed nothing.
     */
    this.maybeApplied = code === "outcome-unknown";
    /** The pause that an overloaded node has asked for. */
    this.retryAfterMs = 0;
  }
}

/** A key with its value. */
export class Item {
  /** @param {Json} fields The JSON form of the key. */
  constructor(fields) {
    /** @type {string} */
    this.key = fields.key;
    /** @type {Buffer} */
    this.value = valueOf(fields);
    /** @type {number} The revision that has created the key. */
    this.createRevision = fields.create_revision;
    /** @type {number} The revision of its last change. */
    this.modRevision = fields.mod_revision;
    /** @type {number} The number of its writes. */
    this.version = fields.version;
    /** @type {string} */
    this.contentType = fields.content_type ?? "";
  }

  /** The value, decoded as UTF-8. */
  get text() {
    return this.value.toString();
  }
}

/**
 * A client of one cluster. A call tries all endpoints until its deadline, and a write is applied at most once. A
 * failure is a SettError. The client reads no contexts, and uses no HTTP proxy.
 */
export class Client {
  #endpoints;
  #first = 0; // the index of the endpoint that a call tries first
  #timeoutMs;
  #warn;

  /** @param {Options} [options] */
  constructor(options = {}) {
    const { cacert = env("CACERT"), cert = env("CERT"), key = env("KEY"), endpoints = envEndpoints() } = options;
    const token = (options.token ?? envToken()).trim();
    if (!/^[!-~]*$/.test(token)) throw new TypeError("the token has characters other than visible ASCII");
    const texts = typeof endpoints === "string" ? endpoints.split(/[,"\s]+/).filter(Boolean) : endpoints;
    if (texts.length === 0) throw new TypeError("the list of endpoints is empty (is a shell variable unset?)");
    if (!cert !== !key) throw new TypeError("cert and key (SETT_CERT, SETT_KEY): give both, or neither");
    const tls = { ca: readPem(cacert), cert: readPem(cert), key: readPem(key) };
    const urls = texts.map((text) => parseEndpoint(text, Boolean(cacert || cert), Boolean(token)));
    this.#endpoints = urls.map((url) => new Endpoint(url, tls, token));
    this.#timeoutMs = options.timeoutMs ?? envTimeoutMs();
    if (!(this.#timeoutMs > 0 && this.#timeoutMs <= MAX_TIMEOUT_MS)) {
      throw new RangeError(`the timeout must be positive and at most 8 minutes, not ${this.#timeoutMs} ms`);
    }
    this.#warn = options.warn ?? ((/** @type {string} */ message) => console.warn(`sett: ${message}`));
  }

  /** Closes the connections. Idle ones don't keep the process alive. */
  close() {
    for (const endpoint of this.#endpoints) endpoint.agent.destroy();
  }

  /**
   * Returns a key, or null if it is absent. It sees every write that was acknowledged before the call.
   * @param {Data} key
   */
  async get(key) {
    const query = { key: bytes(key) };
    const response = await this.#call({ method: "GET", path: "/v1/kv", query, read: true }).catch(absent);
    return response && new Item(parse(response.body));
  }

  /**
   * Stores a value, and returns its revision. The key expires after ttlMs, or never. With ifRevision, the key must have
   * that modRevision, or be absent for 0. Otherwise the error has the code "precondition-failed".
   * @param {Data} key
   * @param {Data} value
   * @param {{ttlMs?: number, contentType?: string, ifRevision?: number}} options
   */
  async put(key, value, { ttlMs, contentType, ifRevision } = {}) {
    /** @type {Record<string, string>} */
    const headers = contentType ? { "Content-Type": contentType } : {};
    if (ifRevision === 0) headers["If-None-Match"] = "*";
    else if (ifRevision !== undefined) headers["If-Match"] = `"${ifRevision}"`;
    const query = { key: bytes(key), ttl: duration(ttlMs) };
    const { message } = await this.#call({ method: "PUT", path: "/v1/kv", query, body: bytes(value), headers });
    return Number(message.headers["sett-revision"]);
  }

  /**
   * Deletes a key, and reports whether it existed. A transaction can delete a prefix.
   * @param {Data} key
   */
  async delete(key) {
    return (await this.#call({ method: "DELETE", path: "/v1/kv", query: { key: bytes(key) } }).catch(absent)) !== null;
  }

  /**
   * Adds to a counter that begins at 0, and returns the sum. ttlMs applies only if it creates the key. A sum below min
   * or above max changes nothing, and the error has the reason "out-of-bounds". By default they are the bounds within
   * which a number is exact.
   * @param {Data} key
   * @param {{by?: number, min?: number, max?: number, ttlMs?: number}} options
   */
  async incr(key, { by = 1, min = Number.MIN_SAFE_INTEGER, max = Number.MAX_SAFE_INTEGER, ttlMs } = {}) {
    const query = { key: bytes(key), op: "incr", by, min, max, ttl: duration(ttlMs) };
    return Number((await this.#call({ method: "POST", path: "/v1/kv", query, headers: { Accept: "*/*" } })).body);
  }

  /**
   * Yields the keys with a prefix, in the order of their bytes and at one revision. Each page is one call.
   * @param {Data} prefix
   * @returns {AsyncGenerator<Item, void>}
   */
  async *list(prefix) {
    for (let page = /** @type {Json} */ ({ more: true }); page.more; ) {
      const query = { prefix: bytes(prefix), after: page.next };
      page = parse((await this.#call({ method: "GET", path: "/v1/kv", query, read: true })).body);
      for (const fields of page.items) yield new Item(fields);
    }
  }

  /**
   * Executes `then` at one revision if all conditions of `if` hold, and otherwise `else`. Check succeeded. The results
   * have an Item for each key.
   * @param {{if?: Json[], then?: Json[], else?: Json[]}} txn
   * @returns {Promise<{succeeded: boolean, revision: number, results: Json[]}>}
   */
  async txn(txn) {
    const read = [...(txn.then ?? []), ...(txn.else ?? [])].every((op) => op.get || op.range);
    const { body } = await this.#call({ method: "POST", path: "/v1/txn", body: JSON.stringify(encode(txn)), read });
    const { succeeded, revision, results = [] } = parse(body);
    return { succeeded, revision, results: withItems(results) };
  }

  /**
   * Replaces a value by change(value), and returns the new one. value is null if the key is absent.
   *
   * After a conflict it calls change again, so change must have no other effect. The retries end with the code
   * "conflict", after the timeout and five runs at least. The content type stays, and ttlMs is as in put.
   * @param {Data} key
   * @param {(value: Buffer | null) => Data | Promise<Data>} change
   * @param {{ttlMs?: number}} options
   */
  async update(key, change, { ttlMs } = {}) {
    const deadline = performance.now() + this.#timeoutMs;
    for (let runs = 1; runs <= 5 || performance.now() < deadline; runs++) {
      const { revision, results } = await this.txn({ then: [{ get: { key } }] });
      const old = /** @type {Item | null} */ (results[0].get);
      const value = bytes(await change(old && old.value));
      const unchanged = { key, mod_revision: old?.modRevision ?? 0 };
      const put = { key, value, ttl: duration(ttlMs), content_type: old?.contentType };
      // A restore can bring another value with the same modRevision. This read of the past then fails.
      const range = { start: key, end: Buffer.concat([bytes(key), Buffer.of(0)]), revision, count_only: true };
      try {
        if ((await this.txn({ if: [unchanged], then: [{ put }, { range }] })).succeeded) return value;
      } catch (error) {
        if (!is(error, "compacted", "future-revision")) throw error;
      }
      await sleep(Math.random() * Math.min(2 * 2 ** runs, 500));
    }
    throw new SettError(`the key ${key} has changed before each write: allow more time`, "conflict");
  }

  /**
   * Yields a copy of the keys with a prefix, and a new one after each revision that changes them, until signal aborts.
   *
   * A copy never has a part of a transaction. Once the watch has begun, it outlasts outages, compactions and restores.
   * It throws only an error that no retry can fix, such as that of a revoked token.
   * @param {Data} prefix
   * @param {{signal?: AbortSignal}} options
   * @returns {AsyncGenerator<Copy, void>}
   */
  async *watch(prefix, { signal } = {}) {
    const query = { prefix: bytes(prefix), initial: 1 };
    const request = { method: "GET", path: "/v1/watch", query, read: true, stream: true, signal };
    /** @type {Map<string, Item>} */
    const items = new Map();
    let position = "";
    for (let begun = false; !signal?.aborted; await sleep(50 + 200 * Math.random())) {
      try {
        const headers = { Accept: "application/x-ndjson", ...(position && { "Last-Event-ID": position }) };
        const { message } = await this.#call({ ...request, headers });
        begun = true;
        for await (const event of events(message)) {
          if (event.type === "reset") {
            items.clear();
            position = "";
          } else if (event.type === "put") {
            items.set(event.key, new Item(event));
          } else if (event.type === "delete" || event.type === "expire") {
            items.delete(event.key);
          }
          const complete = event.type === "synced" || event.last;
          if (complete || event.type === "progress") position = `${event.revision}@${message.headers["sett-cluster"]}`;
          if (signal?.aborted) return;
          if (complete) yield { revision: event.revision, items: new Map(items) };
        }
      } catch (error) {
        if (signal?.aborted) return;
        if (!begun || !is(error, ...TRANSIENT)) throw error;
        this.#warn(`the watch of ${prefix} is retried: ${error}`);
      }
      this.#first = (this.#first + 1) % this.#endpoints.length;
    }
  }

  /**
   * Calls use while it holds a lock, and returns its result.
   *
   * A waiter goes to the end of the queue every 30 s. The lock is not reentrant. If it was lost before use has ended,
   * the error has the reason "not-holder". That takes no write back, so guard each with the lock's condition.
   * @template T
   * @param {Data} name
   * @param {(lock: Lock) => T | Promise<T>} use
   * @param {LockOptions} [options]
   */
  async lock(name, use, options = {}) {
    return this.#claim({ method: "POST", path: named("locks", name) }, use, options);
  }

  /**
   * Is like lock, for the leadership of an election. Others get value from leader.
   * @template T
   * @param {Data} name
   * @param {Data} value
   * @param {(lock: Lock) => T | Promise<T>} lead
   * @param {LockOptions} [options]
   */
  async elect(name, value, lead, options = {}) {
    return this.#claim({ method: "POST", path: named("elections", name), body: value }, lead, options);
  }

  /**
   * Returns the value of the leader of an election, or null if it has no leader.
   * @param {Data} name
   */
  async leader(name) {
    const response = await this.#call({ method: "GET", path: named("elections", name), read: true }).catch(absent);
    return response && valueOf(parse(response.body));
  }

  /**
   * Adds a job to a queue, and returns its id. No worker gets it before delayMs has passed.
   * @param {Data} queue
   * @param {Data} value
   * @param {{delayMs?: number}} options
   * @returns {Promise<string>}
   */
  async enqueue(queue, value, { delayMs } = {}) {
    const request = { method: "POST", path: `${named("queues", queue)}/add`, query: { delay: duration(delayMs) } };
    return parse((await this.#call({ ...request, body: bytes(value) })).body).id;
  }

  /**
   * Calls work for one job after the other, and keeps each job for as long as work runs.
   *
   * The operations that work returns are executed together with the job's deletion, so exactly once. Its other effects
   * can repeat. If it throws, the job returns after a delay that doubles from 1 s to 10 minutes. After so many attempts
   * the job is dead. If this process dies, its job returns after ttlMs.
   *
   * Once signal aborts, the worker ends its job or its wait of 5 s, and returns. It outlasts outages, and throws only
   * an error that no retry can fix.
   * @param {Data} queue
   * @param {Work} work
   * @param {{ttlMs?: number, attempts?: number, signal?: AbortSignal}} options
   */
  async work(queue, work, { ttlMs = 30_000, attempts = 20, signal } = {}) {
    if (!(ttlMs >= 1000 && attempts >= 1)) throw new RangeError("ttlMs must be at least 1000, and attempts at least 1");
    const path = named("queues", queue);
    const query = { ttl: duration(ttlMs), attempts };
    while (!signal?.aborted) {
      try {
        const sent = performance.now();
        const { body } = await this.#call({ method: "POST", path: `${path}/take`, query, waitMs: TAKE_ROUND_MS });
        if (body) await this.#attempt(parse(body), work, { path, sent, ttlMs, attempts });
      } catch (error) {
        if (!is(error, ...TRANSIENT, "not-holder")) throw error;
        this.#warn(`the worker of ${queue} goes on after an error: ${error}`);
        await sleep(500);
      }
    }
  }

  /**
   * @param {Json} taken
   * @param {Work} work
   * @param {{path: string, sent: number, ttlMs: number, attempts: number}} take
   */
  async #attempt(taken, work, { path, sent, ttlMs, attempts }) {
    const { id, key, claim, fence, attempt } = taken;
    /** @type {(action: string, query?: Request["query"], timeoutMs?: number) => Promise<Response>} */
    const post = (action, query, timeoutMs) =>
      this.#call({ method: "POST", path: `${path}/${action}`, query: { ...query, id, fence }, timeoutMs });
    const finish = async (/** @type {Json[]} */ results) => {
      if (results.length === 0) return post("finish");
      const then = [{ delete: { key } }, { delete: { key: claim } }, ...results];
      const { succeeded } = await this.txn({ if: [{ key: claim, fence }, { key, mod_revision: fence }], then });
      if (!succeeded) throw new SettError("the job is lost, or the response to its end is", "conflict", "not-holder");
    };
    const keeper = await Keeper.start((timeoutMs) => post("extend", { ttl: duration(ttlMs) }, timeoutMs), ttlMs, sent);
    try {
      const results = (await work(keeper.describe({ id, value: valueOf(taken), attempt, fence }))) ?? [];
      for (;;) {
        try {
          return void (await finish(results));
        } catch (error) {
          if (!is(error, ...TRANSIENT, "not-holder")) throw error; // the cluster rejects the results
          if (is(error, "not-holder") || !keeper.held()) return this.#warn(`the job ${id}: ${error}`);
        }
      }
    } catch (failure) {
      this.#warn(`attempt ${attempt} of the job ${id} has failed: ${failure}`);
      if (attempt >= attempts && keeper.held()) {
        const reason = Buffer.from(String(failure).slice(0, 256));
        // A quota may have no space for the dead job.
        if (await post("release", { dead: 1, reason }).catch(() => null)) return;
      }
      await post("release", { delay: duration(Math.min(2 ** (attempt - 1), 600) * (500 + 500 * Math.random())) });
    } finally {
      keeper.close();
    }
  }

  /**
   * Each claim has a lease of its own, so a late copy of a request can't affect a later claim.
   * @template T
   * @param {Request} request
   * @param {(lock: Lock) => T | Promise<T>} use
   * @param {LockOptions} options
   * @returns {Promise<T>}
   */
  async #claim(request, use, { ttlMs = 10_000, waitMs = Infinity }) {
    const sent = performance.now();
    const grant = JSON.stringify({ ttl: duration(ttlMs) });
    const lease = parse((await this.#call({ method: "POST", path: "/v1/leases", body: grant })).body).id;
    /** @type {Json | undefined} */
    let claim;
    const renew = async (/** @type {number} */ timeoutMs) => {
      await this.#call({ method: "POST", path: `/v1/leases/${lease}/renew`, read: true, timeoutMs });
      if (claim && (await this.#isDeleted(claim, timeoutMs / 2))) {
        throw new SettError("the claim was deleted", "conflict", "not-holder");
      }
    };
    let keeper;
    try {
      keeper = await Keeper.start(renew, ttlMs, sent);
      claim = await this.#acquire({ ...request, query: { lease } }, keeper, sent + waitMs);
      const { key, fence } = claim;
      keeper.check();
      const result = await use(keeper.describe({ fence, condition: { key, fence } }));
      keeper.check();
      return result;
    } finally {
      keeper?.close();
      const revoked = this.#call({ method: "DELETE", path: `/v1/leases/${lease}` }).catch(absent);
      await revoked.catch((error) => this.#warn(`the lease ${lease} is left to expire: ${error}`));
    }
  }

  /** @param {Request} request @param {Keeper} keeper @param {number} deadline */
  async #acquire(request, keeper, deadline) {
    for (;;) {
      const waitMs = Math.min(Math.max(deadline - performance.now(), 0), LOCK_ROUND_MS);
      try {
        return parse((await this.#call({ ...request, waitMs })).body);
      } catch (error) {
        if (!is(error, ...TRANSIENT, "lock-held", "not-holder") || performance.now() >= deadline) throw error;
      }
      keeper.check();
    }
  }

  /**
   * Returns false if it can't tell, as without the permission to read the claim.
   * @param {Json} claim
   * @param {number} timeoutMs
   */
  async #isDeleted({ key, fence }, timeoutMs) {
    try {
      const { body } = await this.#call({ method: "GET", path: "/v1/kv", query: { key }, read: true, timeoutMs });
      return parse(body).create_revision !== fence;
    } catch (error) {
      return is(error, "not-found");
    }
  }

  /**
   * Tries the endpoints in rounds. All attempts of a write have one idempotency key, so it is applied once.
   * @param {Request} request
   * @returns {Promise<Response>}
   */
  async #call(request) {
    const { waitMs = 0, signal } = request;
    const timeoutMs = Math.min(request.timeoutMs ?? Infinity, this.#timeoutMs);
    const deadline = performance.now() + waitMs + timeoutMs;
    if (!request.read) request = { ...request, headers: { ...request.headers, "Idempotency-Key": randomUUID() } };
    const count = this.#endpoints.length;
    /** @type {Map<number, SettError>} */
    const errors = new Map();
    let unknown = false;
    for (let pause = 50; ; pause = Math.min(2 * pause, 1000)) {
      for (let n = 0, index = this.#first; n < count; n++, index = (index + 1) % count) {
        const left = deadline - performance.now();
        const late = left < Math.min(timeoutMs / 4, 250); // a response would come too late
        if (errors.size > 0 && late) throw summary([...errors.values()], unknown);
        // A node that hangs must not use up all the time.
        const limitMs = count > 1 ? Math.min(waitMs + timeoutMs / 2, left) : left;
        try {
          const response = await this.#endpoints[index].send(request, Math.max(limitMs, 1));
          this.#first = index;
          return response;
        } catch (error) {
          if (!(error instanceof SettError) || signal?.aborted) throw error;
          if (!is(error, ...TRANSIENT, "bad-endpoint")) {
            // These codes are stored under the idempotency key, so they hold for all attempts.
            const stored = is(error, "not-found", "conflict", "precondition-failed", "quota-exceeded");
            throw summary([error], unknown && !stored);
          }
          errors.set(index, error);
          unknown ||= error.maybeApplied;
          this.#first = (index + 1) % count;
        }
      }
      const round = [...errors.values()];
      if (round.every((error) => error.code === "bad-endpoint")) throw summary(round, unknown);
      const delay = Math.max((pause * (1 + Math.random())) / 2, Math.min(...round.map((error) => error.retryAfterMs)));
      await sleep(Math.max(Math.min(delay, deadline - performance.now()), 0), undefined, { signal });
    }
  }
}

/**
 * Renews a lease or the claim of a job, until it is closed.
 *
 * It counts the time to live from the moment at which it sent the last successful renewal. So the holder knows of the
 * end before the cluster lets it expire.
 */
class Keeper {
  #ended = new AbortController();
  #deadline = Infinity;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #expiry;

  /** @param {(timeoutMs: number) => Promise<unknown>} renew @param {number} ttlMs @param {number} sent */
  static async start(renew, ttlMs, sent) {
    if (performance.now() - sent > ttlMs / 3) { // the request has waited, so its time says too little
      sent = performance.now();
      await renew(ttlMs / 3);
    }
    const keeper = new Keeper();
    keeper.#run(renew, ttlMs, sent).catch((error) => keeper.close(error.message));
    return keeper;
  }

  /** @param {(timeoutMs: number) => Promise<unknown>} renew @param {number} ttlMs @param {number} sent */
  async #run(renew, ttlMs, sent) {
    const longestTimer = 2 ** 31 - 1;
    const until = (/** @type {number} */ time) => Math.min(Math.max(time - performance.now(), 0), longestTimer);
    while (this.held()) {
      this.#deadline = sent + 0.99 * ttlMs; // the cluster's clock may run faster
      clearTimeout(this.#expiry);
      this.#expiry = setTimeout(() => this.close("it could not be renewed in time"), until(this.#deadline));
      await sleep(Math.max(until(sent + ttlMs / 3), 50), undefined, { signal: this.#ended.signal });
      const now = performance.now();
      try {
        if (this.held()) await renew(ttlMs / 3);
        sent = now;
      } catch (error) {
        if (!is(error, ...TRANSIENT)) throw error;
      }
    }
  }

  held() {
    if (performance.now() >= this.#deadline) this.close("it could not be renewed in time"); // before a late timer
    return !this.#ended.signal.aborted;
  }

  check() {
    if (!this.held()) throw this.#ended.signal.reason;
  }

  /**
   * Adds held and signal to the fields of a lock or a job.
   * @template {object} T
   * @param {T} fields
   */
  describe(fields) {
    const held = () => this.held();
    return { ...fields, signal: this.#ended.signal, get held() { return held(); } };
  }

  close(cause = "it was released") {
    clearTimeout(this.#expiry);
    this.#ended.abort(new SettError(`the claim is lost: ${cause}`, "conflict", "not-holder"));
  }
}

/** A node's address with its connections. */
class Endpoint {
  /** @param {URL} url @param {https.AgentOptions} tls @param {string} token */
  constructor(url, tls, token) {
    this.url = url;
    this.name = url.href.replace(/\/$/, "");
    this.secure = url.protocol === "https:";
    this.agent = this.secure ? new https.Agent({ keepAlive: true, ...tls }) : new http.Agent({ keepAlive: true });
    this.headers = { Accept: "application/json", ...(token && { Authorization: `Bearer ${token}` }) };
  }

  /**
   * Makes one attempt of at most limitMs.
   * @param {Request} request
   * @param {number} limitMs
   * @returns {Promise<Response>}
   */
  async send(request, limitMs) {
    const { method, signal } = request;
    const path = this.url.pathname.replace(/\/$/, "") + target(request, limitMs);
    const options = { method, path, signal, agent: this.agent, headers: { ...this.headers, ...request.headers } };
    const content = request.body === undefined ? undefined : bytes(request.body);
    const outgoing = (this.secure ? https : http).request(this.url, options);
    let sent = false;
    outgoing.once("socket", (socket) => {
      if (outgoing.reusedSocket) sent = true;
      else socket.once(this.secure ? "secureConnect" : "connect", () => (sent = true));
    });
    const timer = setTimeout(() => outgoing.destroy(new Error("timed out")), limitMs);
    /** @type {http.IncomingMessage} */
    let message;
    let body = "";
    try {
      message = await new Promise((resolve, fail) => outgoing.on("response", resolve).on("error", fail).end(content));
      const succeeded = Number(message.statusCode) < 300 && "sett-node" in message.headers;
      message.setEncoding("utf8");
      if (succeeded && request.stream) return { message, body };
      for await (const chunk of message) {
        body += chunk;
        if (!succeeded && body.length > 65536) break; // another server's body may never end
      }
      if (succeeded) return { message, body };
    } catch (error) {
      // The idle connections are likely broken too.
      for (const socket of Object.values(this.agent.freeSockets).flat()) socket?.destroy();
      throw this.#transportError(/** @type {NodeJS.ErrnoException} */ (error), sent && !request.read);
    } finally {
      clearTimeout(timer);
    }
    throw this.#responseError(message, body, !request.read);
  }

  /** @param {NodeJS.ErrnoException} error @param {boolean} written */
  #transportError(error, written) {
    const cause = `${this.name}: ${error.message.trim() || error.code}`;
    if (/CERT|UNKNOWN_CA|UNABLE_TO_VERIFY|INVALID_(CA|PURPOSE)/.test(String(error.code))) {
      return new SettError(`${cause}: check the host name, SETT_CACERT and SETT_CERT`, "bad-endpoint");
    }
    if (!written && /wrong version number|packet length too long/.test(error.message)) {
      return new SettError(`${cause}: if the node does not use TLS, begin the endpoint with http://`, "bad-endpoint");
    }
    return new SettError(`no response from ${cause}`, written ? "outcome-unknown" : "not-ready");
  }

  /**
   * Only a node's response may say that a key is absent. A proxy may have forwarded a write before it failed.
   * @param {http.IncomingMessage} message
   * @param {string} body
   * @param {boolean} write
   */
  #responseError({ statusCode: status = 0, statusMessage, headers }, body, write) {
    const said = `${this.name} responded ${status} ${statusMessage}`;
    const problem = headers["content-type"]?.startsWith("application/problem+json") ? tryParse(body) : null;
    if (!problem || !String(problem.type).startsWith("urn:sett:problem:")) {
      if (body.startsWith("Client sent an HTTP request to an HTTPS server")) {
        return new SettError(`${said}: begin the endpoint with https://`, "bad-endpoint");
      }
      const temporary = status >= 500 || [408, 429, 499].includes(status);
      const rejected = [301, 307, 308, 429].includes(status) || (status >= 400 && !temporary);
      const code = write && !rejected ? "outcome-unknown" : temporary ? "not-ready" : "bad-endpoint";
      return new SettError(`${said}, which is not from Sett: check the endpoint and the proxies`, code);
    }
    let { code } = problem;
    if (write && (problem.outcome ? problem.outcome === "unknown" : status >= 500)) {
      code = "outcome-unknown";
    } else if (problem.hint === "unknown-route") {
      return new SettError(`${said}: the node lacks the route; check the path of the endpoint`, "bad-endpoint");
    } else if ([401, 403].includes(status) && "sett-standby" in headers) {
      code = "standby"; // the other site may know the token
    }
    const error = new SettError(problem.detail ?? code, code, problem.reason);
    if (code === "overloaded") error.retryAfterMs = 1000 * Number(headers["retry-after"]) || 0;
    return error;
  }
}

/**
 * Asks the node to respond a little before limitMs, because its response tells whether a write was applied.
 * @param {Request} request
 * @param {number} limitMs
 */
function target({ path, query, waitMs = Infinity }, limitMs) {
  let text = `${path}?timeout=${duration(Math.min(limitMs - Math.min(limitMs / 4, 250), waitMs))}`;
  for (const [name, value] of Object.entries(query ?? {})) {
    if (value !== undefined) text += `&${name}=${typeof value === "number" ? value : percentEncode(value)}`;
  }
  return text;
}

/**
 * Yields the lines of a watch until it ends, breaks off or stays silent.
 * @param {http.IncomingMessage} message
 * @returns {AsyncGenerator<Json, void>}
 */
async function* events(message) {
  message.setTimeout(WATCH_SILENCE_MS, () => message.destroy());
  let rest = "";
  try {
    for await (const chunk of message) {
      const lines = chunk.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop();
      for (const line of lines) yield parse(line);
    }
  } catch {
    // The caller resumes after the last complete revision.
  }
}

/**
 * Returns the error of a call.
 * @param {SettError[]} errors
 * @param {boolean} unknown Any of its attempts may have been applied.
 */
function summary(errors, unknown) {
  const causes = [...new Set(errors.map((error) => error.message))].join("; ");
  if (unknown) return new SettError(`the write may have been applied: ${causes}`, "outcome-unknown");
  const fromNode = errors.find((error) => !is(error, "bad-endpoint", "not-ready"));
  const best = fromNode ?? errors.find((error) => is(error, "not-ready")) ?? errors[0];
  return new SettError(causes, best.code, best.reason);
}

/**
 * Reports whether error has one of the codes or reasons.
 * @param {unknown} error
 * @param {string[]} names
 */
function is(error, ...names) {
  return error instanceof SettError && (names.includes(error.code) || names.includes(error.reason));
}

/** @param {unknown} error */
function absent(error) {
  if (is(error, "not-found")) return null;
  throw error;
}

/** @param {string} name */
function env(name) {
  return process.env[`SETT_${name}`]?.trim() ?? "";
}

function envToken() {
  if (env("TOKEN") && env("TOKEN_FILE")) throw new TypeError("SETT_TOKEN and SETT_TOKEN_FILE are both set: unset one");
  let token = env("TOKEN");
  if (env("TOKEN_FILE")) {
    const data = readFileSync(env("TOKEN_FILE"));
    if (data[0] === 0xfe) data.swap16(); // a byte order mark
    token = data.toString(data[0] === 0xff ? "utf16le" : "utf8").trim();
    if (!token) throw new TypeError(`SETT_TOKEN_FILE: ${env("TOKEN_FILE")} is empty`);
  }
  return token.replace(/^(["'])(.*)\1$/, "$2").replace(/^bearer +/i, ""); // docker's --env-file keeps quotes
}

/** @param {string} source A file, or the text itself. */
function readPem(source) {
  if (!source) return undefined;
  return source.includes("-----BEGIN ") ? source : readFileSync(source);
}

function envEndpoints() {
  if ("SETT_CONTEXT" in process.env && !env("ENDPOINTS")) {
    throw new TypeError("SETT_CONTEXT is set, but this client reads no contexts: set SETT_ENDPOINTS");
  }
  return process.env.SETT_ENDPOINTS ?? "127.0.0.1:8080";
}

/** @param {string} text @param {boolean} tls @param {boolean} login */
function parseEndpoint(text, tls, login) {
  if (text.includes("@")) throw new TypeError("an endpoint has a user or a password: use a token");
  const bare = !text.includes("://");
  const address = isIPv6(text) ? `[${text}]` : text;
  // URL would take a number for an IP address, and ignore an empty port.
  if (!/^https?:\/\/(?!-|\d+(:|\/|$))[^/?#\s$"'*=]+(?<!:|:0)(\/[^?#]*)?$/i.test(bare ? `http://${address}` : text)) {
    throw new TypeError(`endpoint "${text}": want a URL such as http://10.0.0.1:8080`);
  }
  if (!bare) return new URL(text);
  const loopback = /^(localhost|127(\.\d+){3}|\[::1\])(:|\/|$)/i.test(address);
  const withPort = /^[^/]*:\d+(\/|$)/.test(address) ? address : address.replace(/\/|$/, ":8080$&");
  return new URL(`${tls || (login && !loopback) ? "https" : "http"}://${withPort}`);
}

function envTimeoutMs() {
  const text = env("TIMEOUT") || "10";
  const part = /(\d+(?:\.\d+)?) *(ms|s|m|h|$) */g;
  if (text.replace(part, "")) throw new TypeError(`SETT_TIMEOUT is "${text}": want a duration such as 10s or 1m30s`);
  const unitMs = (/** @type {string} */ unit) => ({ ms: 1, m: 60_000, h: 3_600_000 })[unit] ?? 1000;
  const ms = [...text.matchAll(part)].reduce((sum, [, number, unit]) => sum + Number(number) * unitMs(unit), 0);
  return Math.min(ms, MAX_TIMEOUT_MS); // a longer one suits the command sett
}

/** @param {number | undefined} ms */
function duration(ms) {
  return ms === undefined ? undefined : `${Math.ceil(ms)}ms`;
}

/** @param {string} kind @param {Data} name */
function named(kind, name) {
  return `/v1/${kind}/${percentEncode(name)}`;
}

/** @param {Data} data */
function percentEncode(data) {
  return bytes(data).toString("latin1").replace(/[^\w.~-]/g, (c) => `%${Buffer.from(c, "latin1").toString("hex")}`);
}

/** @param {unknown} value @returns {value is Data} */
function isData(value) {
  return typeof value === "string" || value instanceof Uint8Array;
}

/** @param {Data} data */
function bytes(data) {
  if (!isData(data)) throw new TypeError(`a key or a value must be a string or bytes, not ${data}`);
  if (typeof data !== "string") return Buffer.from(data);
  const parts = data.split(/([\udc80-\udcff])/u);
  return Buffer.concat(parts.map((part, i) => (i % 2 ? Buffer.of(part.charCodeAt(0) - 0xdc00) : Buffer.from(part))));
}

/**
 * Prepares a transaction for JSON: it sends keys and values in base64.
 * @param {unknown} value
 * @returns {unknown}
 */
function encode(value) {
  if (Array.isArray(value)) return value.map(encode);
  if (typeof value !== "object" || value === null) return value;
  const base64 = (/** @type {Data} */ data) => bytes(data).toString("base64");
  return Object.fromEntries(Object.entries(value).map(([name, content]) => {
    if (!["key", "value", "prefix", "start", "end"].includes(name)) return [name, encode(content)];
    if (isData(content)) return [`${name}_base64`, base64(content)];
    const comparisons = Object.entries(content ?? {});
    if (comparisons.length === 0 || !comparisons.every(([, operand]) => isData(operand))) return [name, content];
    return [`${name}_base64`, Object.fromEntries(comparisons.map(([op, operand]) => [op, base64(operand)]))];
  }));
}

/**
 * Parses a node's JSON, and turns the names in base64 into strings.
 * @param {string} text
 * @returns {Json}
 */
function parse(text) {
  if (!text.includes('_base64"')) return JSON.parse(text);
  return JSON.parse(text, (_, fields) => {
    for (const name of ["key", "id", "claim"].filter((name) => fields?.[`${name}_base64`])) {
      const raw = Buffer.from(fields[`${name}_base64`], "base64").toString("latin1");
      fields[name] = raw.replace(/[\x80-\xff]/g, (c) => String.fromCharCode(0xdc00 + c.charCodeAt(0)));
    }
    return fields;
  });
}

/** @param {string} text */
function tryParse(text) {
  try {
    return parse(text);
  } catch {
    return null;
  }
}

/** @param {Json} fields */
function valueOf(fields) {
  return fields.value_base64 ? Buffer.from(fields.value_base64, "base64") : Buffer.from(fields.value ?? "");
}

/** @param {any} value @returns {any} */
function withItems(value) {
  if (Array.isArray(value)) return value.map(withItems);
  if (typeof value !== "object" || value === null) return value;
  if ("key" in value && "version" in value) return new Item(value);
  return Object.fromEntries(Object.entries(value).map(([name, content]) => [name, withItems(content)]));
}
