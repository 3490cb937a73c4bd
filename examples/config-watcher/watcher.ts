/**
 * Keeps a copy of the keys under `config/` in memory, and prints it after each change. Arguments: the
 * addresses of nodes.
 */
import { connect, FlotillaError } from "flotilla";

const addresses = process.argv.slice(2);
using store = await connect(addresses.length > 0 ? addresses : undefined);

for (;;) {
  try {
    await follow();
  } catch (error) {
    // The nodes no longer have the changes that this process has missed, so it reads all keys again.
    if (!(error instanceof FlotillaError && error.code === "COMPACTED")) throw error;
  }
}

async function follow(): Promise<void> {
  const config = new Map<string, string>();
  let isComplete = false;
  for await (const event of store.watch({ prefix: "config/", initial: true })) {
    if (event.kind === "ready") isComplete = true;
    else if (event.kind === "put") config.set(event.keyText, event.valueText!);
    else if (event.kind === "delete" || event.kind === "expire") config.delete(event.keyText);
    else if (event.kind === "flush" || event.kind === "reset") {
      for (const key of config.keys()) if (event.includes(key)) config.delete(key);
    } else if (event.kind === "update") {
      // A command such as APPEND reports no value. `getMany` skips Redis' collections.
      const [value] = await store.getMany([event.key]);
      if (value === undefined) config.delete(event.keyText);
      else config.set(event.keyText, new TextDecoder().decode(value));
    }
    // `more`: further events of the same transaction follow.
    if (isComplete && !event.more) console.log(JSON.stringify(Object.fromEntries(config)));
  }
}
