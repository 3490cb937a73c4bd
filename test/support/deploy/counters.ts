/**
 * Increments counters on many shards with the client library until standard input ends. Prints a dot per round. A request that
 * fails, is lost or is applied twice ends the process with an error.
 */
import { equal } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "../../../src/client/client.ts";

const { FLOTILLA_USER: user, FLOTILLA_PASSWORD: password, FLOTILLA_TLS_CA: ca } = process.env;
const client = await connect({ user: user!, password: password!, tls: { ca: readFileSync(ca!, "utf8") } });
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
  await Bun.sleep(20);
}
client.close();
console.log("all requests succeeded");
