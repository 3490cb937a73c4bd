/** A Redis primary for `import --follow` with commands of modules, which no installable redis-server has. */

import { createServer } from "node:net";
import { type RespCommand, RespReader } from "../../../protocol/resp/resp.ts";
import type { CommandArgument } from "../../../src/client/client.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { freePorts } from "../free-port.ts";

const REPLICATION_ID = "7".repeat(40);

/**
 * Sends each new replica the snapshot, and then the commands. CONFIG GET returns the current content of
 * `settings`, and is denied without them. `keys`: what SCAN with TYPE and DUMP find in database 0.
 */
export function scriptedPrimary(
  snapshot: Uint8Array,
  commands: readonly (readonly CommandArgument[])[],
  settings?: Readonly<Record<string, string>>,
  keys: readonly {
    readonly key: string;
    readonly type: string;
    readonly payload: Uint8Array | undefined;
  }[] = [],
): Disposable & { readonly url: string } {
  const stream = Buffer.concat(commands.map(array));
  const config = () =>
    settings === undefined ? "-NOPERM no permission\r\n" : array(Object.entries(settings).flat());
  const info = `redis_version:8.8.0\r\nmaster_replid:${REPLICATION_ID}\r\nmaster_repl_offset:${stream.length}\r\n`;
  const start = Buffer.from(`+FULLRESYNC ${REPLICATION_ID} 0\r\n$${snapshot.length}\r\n`);
  const server = createServer((socket) => {
    const reader = new RespReader();
    let selected = keys;
    socket.on("error", () => socket.destroy());
    socket.on("data", (bytes: Buffer) => {
      reader.push(bytes);
      for (let args = reader.next(); args !== undefined; args = reader.next()) {
        const words = (args as RespCommand).map((word) => fromUtf8(word));
        const [name, option, offset] = words;
        if (name === "SELECT") selected = option === "0" ? keys : [];
        if (name === "PSYNC" && option === REPLICATION_ID)
          socket.write(Buffer.concat([Buffer.from("+CONTINUE\r\n"), stream.subarray(Number(offset) - 1)]));
        else if (name === "PSYNC") socket.write(Buffer.concat([start, snapshot, stream]));
        else if (name === "CONFIG") socket.write(config());
        else if (name === "SCAN" && words.includes("TYPE") && words.at(-1) !== "stream") {
          const found = selected.filter(({ type }) => type === words.at(-1)).map(({ key }) => key);
          socket.write(Buffer.concat([Buffer.from("*2\r\n"), bulk(0), array(found)]));
        } else if (name === "DUMP") {
          const payload = keys.find(({ key }) => key === option)?.payload;
          socket.write(payload === undefined ? "-ERR refused\r\n" : bulk(payload));
        } else if (name === "PEXPIRETIME") socket.write(":-1\r\n");
        else if (name === "TYPE") socket.write(`+${keys.find(({ key }) => key === option)?.type}\r\n`);
        else if (name === "FUNCTION") socket.write("*0\r\n");
        else if (option !== "ACK") socket.write(name === "INFO" ? bulk(info) : "+OK\r\n");
      }
    });
  });
  const [port] = freePorts(1);
  server.listen(port, "127.0.0.1");
  return { url: `redis://127.0.0.1:${port}`, [Symbol.dispose]: () => void server.close() };
}

function array(words: readonly CommandArgument[]): Buffer {
  return Buffer.concat([Buffer.from(`*${words.length}\r\n`), ...words.map(bulk)]);
}

function bulk(word: CommandArgument): Buffer {
  const bytes = word instanceof Uint8Array ? word : Buffer.from(`${word}`);
  return Buffer.concat([Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from("\r\n")]);
}
