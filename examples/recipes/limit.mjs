// Allows the user in its argument three calls in the hour that begins with the first.
import {call} from "./call.mjs";

async function main(user) {
  const key = encodeURIComponent(`rate/${user}`);
  const count = await call("POST", `/v1/kv?key=${key}&op=incr&max=3&ttl=1h`, {expect: ["out-of-bounds"]});
  console.log(count ? "allowed" : "denied");
}

main(process.argv[2]);
