import { ByteWriter } from "../../../protocol/cbor.ts";
import { RespWriter } from "../../../protocol/resp.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import type { ScriptCaller } from "../../../src/redis/lua/command-library.ts";
import { LuaHost } from "../../../src/redis/lua/lua-host.ts";
import { scriptOf } from "../../../src/redis/lua/script.ts";
import { SCRIPT_LIMITS, type ScriptLimits } from "../../../src/redis/lua/script-limits.ts";

/**
 * Returns a function that runs a script whose commands are all `call` (by default ECHO), and returns the reply as `RespClient` does. The clock moves by a
 * millisecond each time that it is read. By default there is no time limit.
 */
export function scriptHost(
  limits: Partial<ScriptLimits> = {},
  call: ScriptCaller["call"] = (args, reply) => void reply.bulk(args[1]!),
): (text: string, keepAlive?: () => void) => string {
  let nowMs = 0;
  const host = new LuaHost(() => nowMs++, seededRandom(1), {
    ...SCRIPT_LIMITS,
    runMsMax: Number.POSITIVE_INFINITY,
    ...limits,
  });
  return (text, keepAlive = () => {}) => {
    const caller: ScriptCaller = { call, mayRun: () => true, keepAlive };
    const output = new ByteWriter();
    const run = { script: scriptOf(utf8(text)), keys: [], argv: [], isRead: false, caller };
    host.run(run, new RespWriter(output));
    return Buffer.from(output.view()).toString("latin1").slice(0, -2);
  };
}
