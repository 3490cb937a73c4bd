import { ByteWriter } from "../../../protocol/cbor.ts";
import { RespWriter } from "../../../protocol/resp/resp.ts";
import { WorkMeter } from "../../../src/data/work-meter.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import type { ScriptCaller } from "../../../src/redis/lua/command-library.ts";
import { LuaHost } from "../../../src/redis/lua/lua-host.ts";
import { scriptOf } from "../../../src/redis/lua/script.ts";
import { SCRIPT_LIMITS, type ScriptLimits } from "../../../src/redis/lua/script-limits.ts";
import { FORCED_COMPILATION } from "../lua/forced-compilation.ts";

/**
 * Returns a function that runs a script whose commands are all `call` (by default ECHO), and returns the
 * reply as `RespClient` does. The clock moves by a millisecond each time that it is read. By default there is
 * no time limit.
 */
export function scriptHost(
  { scriptCpuMs = Number.POSITIVE_INFINITY, ...limits }: Partial<ScriptLimits & { scriptCpuMs: number }> = {},
  call: ScriptCaller["call"] = (args, reply) => void reply.bulk(args[1]!),
): (text: string, keepAlive?: () => void) => string {
  let nowMs = 0;
  let heartbeat = (): void => {};
  const work = new WorkMeter(
    { nowMs: () => nowMs++ },
    { commandCpuMs: 0, scriptCpuMs, transactionCpuMs: 0, heldBytesMax: 0 },
    () => heartbeat(),
  );
  const host = new LuaHost(work, seededRandom(1), {
    ...SCRIPT_LIMITS,
    compilation: FORCED_COMPILATION ?? "off",
    ...limits,
  });
  return (text, keepAlive = () => {}) => {
    heartbeat = keepAlive;
    const caller: ScriptCaller = {
      call,
      mayRun: () => true,
      hasObstacle: false,
      beginAttempt: () => true,
      endAttempt() {},
    };
    const output = new ByteWriter();
    const run = { script: scriptOf(utf8(text)), keys: [], argv: [], isRead: false, caller };
    work.measure(() => host.run(run, new RespWriter(output)));
    return Buffer.from(output.view()).toString("latin1").slice(0, -2);
  };
}
