/**
 * Runs steps on an embedded store, and shows its levels. Steps: `put <key> <value>`, `delete <key>`, `flush`,
 * `compact`.
 */
import { open } from "flotilla/engine";

const words = process.argv.slice(2);
await using store = await open("data/course/lsm");

function argument(): Buffer {
  const word = words.shift();
  if (word === undefined) throw new Error("the last step lacks a key or a value");
  return Buffer.from(word);
}

for (let step = words.shift(); step !== undefined; step = words.shift()) {
  if (step === "put") await store.put(argument(), argument());
  else if (step === "delete") await store.delete(argument());
  else if (step === "flush") await store.flush();
  else if (step === "compact") await store.compact();
  else throw new Error(`${step} is not a step: use put, delete, flush or compact`);
}

const { memtableBytes, tablesPerLevel } = store.stats();
console.log(`memtable: ${memtableBytes} bytes; tables in levels 0 to 6: ${tablesPerLevel.join(" ")}`);
