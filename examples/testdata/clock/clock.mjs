// Makes each pause advance the clock tenfold instead of waiting, and prints the seconds that pass.
import {syncBuiltinESMExports} from "node:module";
import timers from "node:timers/promises";

let now = Date.now();
Date.now = () => now;
timers.setTimeout = async milliseconds => {
  now += 10 * milliseconds;
  console.error("slept", 10 * milliseconds / 1000);
};
syncBuiltinESMExports();
