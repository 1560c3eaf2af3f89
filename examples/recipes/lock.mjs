// Doubles the number at the key "balance" under the lock "accounting".
import {call} from "./call.mjs";

async function main() {
  const lease = JSON.parse(await call("POST", "/v1/leases", {body: '{"ttl":"30s"}'})).id;
  try {
    const held = JSON.parse(await call("POST", `/v1/locks/accounting?lease=${lease}`));
    const balance = BigInt(await call("GET", "/v1/kv/balance"));
    const txn = {if: [held], then: [{put: {key: "balance", value: String(2n * balance)}}]};
    const response = JSON.parse(await call("POST", "/v1/txn", {body: JSON.stringify(txn)}));
    if (!response.succeeded) throw new Error("lost the lock");
  } finally {
    await call("DELETE", `/v1/leases/${lease}`); // releases the lock
  }
}

main();
