// The view of the leases, and of the locks that they hold or wait for.

import {call, get} from "./api.js";
import {compare, field, fields, show} from "./bytes.js";
import {ask, dialog, invalid} from "./dialog.js";
import {h} from "./dom.js";
import {Feed} from "./feed.js";
import {count, number, seconds, span} from "./format.js";
import {has, may} from "./permissions.js";
import {loaded} from "./problem.js";
import {go, link} from "./route.js";
import {badge, button, card, code, heading, meter, muted, needs, readOnly, state, table, toast} from "./ui.js";

const pageLeases = 100, shownClaims = 20, shownKeys = 200;

function showLease(id) {
  const life = new AbortController();
  const feed = new Feed(life.signal, signal => get("leases/" + id, {}, signal).catch(error => error.code === "not-found" ? null : Promise.reject(error)));
  const keyLink = key => h("li", h("a.mono", {href: link("keys", {key})}, show(key)));
  dialog({
    title: `Lease ${id}`, submit: "Close", closed: () => life.abort(),
    body: () => loaded(feed, lease => {
      if (!lease) return state("clock", "There is no such lease", "It has ended, or belongs to another token.");
      const keys = fields(lease, "keys").sort(compare).slice(0, shownKeys);
      return [
        h("p", `It ends in ${span(seconds(lease.remaining))} unless it is renewed, and has ${count(lease.key_count, "key")}.`, keys.length < lease.key_count && ` ${keys.length} of them are shown.`),
        h("ul.links", keys.map(keyLink)),
      ];
    }),
  });
}

const leaseLink = id => h("button.link.mono", {type: "button", onclick: () => showLease(id)}, id);

export function leasesView({signal, params}) {
  const page = {limit: pageLeases, after: params.after};
  const leases = new Feed(signal, () => get("leases", page, signal), 2000), locks = new Feed(signal, () => get("locks", page, signal), 2000);
  const refresh = () => [leases, locks].forEach(feed => feed.reload());
  if (/^[0-9a-f]{1,16}$/.test(params.lease)) {
    history.replaceState(null, "", link("leases"));
    queueMicrotask(() => showLease(params.lease));
  }

  function revoke(lease) {
    ask("Revoke this lease?", ["The lease ", code(lease.id), ` ends. Its keys are deleted (${number(lease.key_count)} now), and its locks go to the next waiters.`], "Revoke", async () => {
      await call("DELETE", "leases/" + lease.id).finally(refresh);
      toast("Revoked");
    });
  }

  // The name of a lock can be "..", which no URL of a browser can hold. So this deletes the claim's key.
  function release(name, claim) {
    ask("Release this lock?", [code(show(name)), " goes to the next waiter. Its holder may still be at work, and only a check of the fence stops that."], "Release", async () => {
      const key_base64 = btoa(field(claim, "key"));
      const {succeeded} = await call("POST", "txn", {json: {if: [{key_base64, fence: claim.fence}], then: [{delete: {key_base64}}]}}).finally(refresh);
      if (!succeeded) throw invalid("This holder has lost the lock already, so nothing was done.");
      toast("Released");
    });
  }

  function claims(list, extra) {
    const owner = claim => leases.data?.leases.find(lease => lease.id === claim.lease)?.owner;
    return h("ol.claims", list.slice(0, shownClaims).map((claim, i) => h("li", {key: claim.fence}, leaseLink(claim.lease), owner(claim) && muted(owner(claim)), extra(claim, i))),
      list.length > shownClaims && h("li", muted(`and ${number(list.length - shownClaims)} more`)));
  }

  function lockRow(lock) {
    const name = field(lock, "name");
    return [name,
      h("a.mono", {href: link("keys", {prefix: name + "/"})}, show(name)),
      claims(lock.holders, claim => [badge(`fence ${claim.fence}`, "good"), button("Release", () => release(name, claim),
        {kind: "quiet", label: `Release ${show(name)}`, denied: needs(may("delete", field(claim, "key")), "delete")})]),
      lock.waiters.length ? claims(lock.waiters, (_, i) => i === 0 && badge("next")) : muted("Nobody")];
  }

  function leaseRow(lease) {
    const ttl = seconds(lease.ttl), remaining = seconds(lease.remaining);
    return [lease.id, leaseLink(lease.id), lease.owner ?? muted("none"), [span(remaining), muted(` of ${span(ttl)}`), meter(remaining / ttl, remaining < ttl / 4 && "warn")],
      number(lease.key_count), button("Revoke", () => revoke(lease), {label: `Revoke ${lease.id}`, denied: readOnly()})];
  }

  const paged = () => params.after || leases.data?.more;
  const render = () => [
    heading("Leases and locks",
      [has("auth") ? "A lease keeps its keys and locks while its holder renews it." : "You see the leases that your token may use, and their locks.",
        paged() && ` A page has ${pageLeases} leases, and the locks of those.`],
      params.after && button("First page", () => go("leases")), leases.data?.more && button("Next page", () => go("leases", {after: leases.data.next}))),
    card("Locks and elections", null, loaded(locks, data => data.locks.length ? table(["Name", "Holders", "Waiters"], data.locks.map(lockRow))
      : state("lock", paged() ? "These leases hold no lock" : "No lock is held", ["Take one with ", code("sett lock NAME -- COMMAND"), "."]))),
    card("Leases", null, loaded(leases, data => data.leases.length ? table(["Lease", "Token", "Remaining", "Keys>", ""], data.leases.map(leaseRow))
      : state("clock", "There are no leases", ["Grant one with ", code("sett lease grant 1m"), "."]))),
  ];
  return {render, refresh};
}
