/**
 * Increments counters on many shards with the client library until standard input ends. Prints a dot per
 * round. A request that fails, is lost or is applied twice ends the process with an error.
 */
import { equal } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "../../../src/client/client.ts";

// A certificate from the directory in the argument avoids password hashing, which takes seconds on a busy
// machine.
const pem = (name: string): string => readFileSync(`${process.argv[2]}/${name}`, "utf8");
const client = await connect({ tls: { ca: pem("ca.crt"), cert: pem("admin.crt"), key: pem("admin.key") } });
const keys = Array.from({ length: 16 }, (_, index) => `counter:${process.pid}:${index}`);
let isRunning = true;
void Bun.stdin.text().then(() => {
  isRunning = false;
});
for (let round = 1n; isRunning; round++) {
  await Promise.all(
    keys.map(async (key) => {
      equal(await client.increment(key), round);
      equal(await client.getText(key), String(round));
    }),
  );
  process.stdout.write(".");
  await Bun.sleep(200);
}
client.close();
console.log("all requests succeeded");
