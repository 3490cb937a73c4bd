/**
 * The program that `bun run bench client` runs on Node or Bun: clients take turns with the same requests to
 * one node. Prints the processor time of this process per request, in microseconds, as JSON: an array for
 * each client and command, with a number for each round.
 */
import { connect } from "flotilla";
import { Redis } from "ioredis";

const [address, requestsText, roundsText] = process.argv.slice(2) as [string, string, string];
const REQUESTS = Number(requestsText);
const ROUNDS = Number(roundsText);
const IN_FLIGHT = 64;
const KEYS = 1000;
const VALUE = "x".repeat(100);

interface Subject {
  get(key: string): Promise<unknown>;
  put(key: string, value: string): Promise<unknown>;
}

const port = Number(address.split(":")[1]);
const store = await connect({ addresses: [address] });
const plain = new Redis(port, "127.0.0.1");
const batching = new Redis(port, "127.0.0.1", { enableAutoPipelining: true });
const SUBJECTS: Readonly<Record<string, Subject>> = {
  flotilla: { get: (key) => store.getText(key), put: (key, value) => store.put(key, value) },
  ioredis: { get: (key) => plain.get(key), put: (key, value) => plain.set(key, value) },
  "ioredis, enableAutoPipelining": {
    get: (key) => batching.get(key),
    put: (key, value) => batching.set(key, value),
  },
};

async function run(subject: Subject, command: keyof Subject, requests: number): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < requests) await subject[command](`key:${next++ % KEYS}`, VALUE);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, worker));
}

const results = new Map<string, number[]>();
// The first round warms up.
for (let round = 0; round <= ROUNDS; round++) {
  for (const command of ["put", "get"] as const) {
    for (const [name, subject] of Object.entries(SUBJECTS)) {
      const before = process.cpuUsage();
      await run(subject, command, REQUESTS);
      const { user, system } = process.cpuUsage(before);
      const measured = results.get(`${command} ${name}`) ?? [];
      results.set(`${command} ${name}`, measured);
      if (round > 0) measured.push((user + system) / REQUESTS);
    }
  }
}
console.log(JSON.stringify(Object.fromEntries(results)));
store.close();
plain.disconnect();
batching.disconnect();
