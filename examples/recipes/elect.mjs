// Campaigns in the election "scheduler" as $NAME. While it leads, it writes the key "schedule" every second.
import {setTimeout as sleep} from "node:timers/promises";
import {call} from "./call.mjs";

async function main(name) {
  const lease = JSON.parse(await call("POST", "/v1/leases", {body: '{"ttl":"15s"}'})).id;
  const renew = () => call("POST", `/v1/leases/${lease}/renew`);

  // Each request waits only briefly, because the lease needs its renewals meanwhile.
  const campaign = `/v1/elections/scheduler?lease=${lease}&timeout=3s`;
  let held = "";
  while (!held) {
    await renew();
    held = await call("POST", campaign, {body: name, expect: ["lock-held", "not-holder"]});
  }

  const txn = {if: [JSON.parse(held)], then: [{put: {key: "schedule", value: name}}]};
  for (;;) {
    await renew();
    const response = JSON.parse(await call("POST", "/v1/txn", {body: JSON.stringify(txn)}));
    if (!response.succeeded) throw new Error("lost the leadership");
    await sleep(1000);
  }
}

main(process.env.NAME);
