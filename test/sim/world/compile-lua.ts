import type { WorkMeter } from "../../../src/data/work-meter.ts";
import { LuaInstance } from "../../../src/redis/lua/lua-instance.ts";

let isCompiled = false;

/**
 * All simulated nodes share the compiled interpreter. The first node to need it would be charged for it, and
 * so a run would depend on the runs before it.
 */
export function compileLua(): void {
  if (!isCompiled)
    new LuaInstance({ check() {}, chargeBytes() {}, chargeTime() {} } as unknown as WorkMeter, () => {});
  isCompiled = true;
}
