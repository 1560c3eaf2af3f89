// Writes a key with the settings of the environment, and prints "done" or the error.

import { Client, SettError } from "sett";

try {
  await new Client().put("app/settings", "");
  console.log("done");
} catch (error) {
  console.log(`${error instanceof SettError ? error.code : "setting"}: ${error.message}`);
}
