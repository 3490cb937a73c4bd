import { ByteWriter } from "../../../protocol/cbor.ts";
import { RespWriter } from "../../../protocol/resp.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { LuaHost } from "../../../src/redis/lua/lua-host.ts";
import { scriptOf } from "../../../src/redis/lua/script.ts";
import { SCRIPT_LIMITS, type ScriptLimits } from "../../../src/redis/lua/script-limits.ts";

/**
 * Returns a function that runs a script whose only command is ECHO, and returns the reply as `RespClient` does. The clock moves by a
 * millisecond each time that it is read. By default there is no time limit.
 */
export function scriptHost(limits: Partial<ScriptLimits> = {}): (text: string) => string {
  let nowMs = 0;
  const host = new LuaHost(() => nowMs++, seededRandom(1), {
    ...SCRIPT_LIMITS,
    runMsMax: Number.POSITIVE_INFINITY,
    ...limits,
  });
  const call = (args: readonly Uint8Array[]): Uint8Array =>
    Buffer.concat([utf8(`$${args[1]!.length}\r\n`), args[1]!, utf8("\r\n")]);
  return (text) => {
    const output = new ByteWriter();
    const run = { script: scriptOf(utf8(text)), keys: [], argv: [], isRead: false, call, mayRun: () => true };
    host.run(run, new RespWriter(output));
    return Buffer.from(output.view()).toString("latin1").slice(0, -2);
  };
}
