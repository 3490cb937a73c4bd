import type { Clock, Log } from "../env/env.ts";
import { parseAddress } from "../lib/address.ts";

const REPEAT_AFTER_MS = 60_000;
/** Refusals beyond this many different ones in a minute are not remembered, and so are logged each time. */
const REMEMBERED_MAX = 1024;

interface Refusal extends Readonly<Record<string, unknown>> {
  /** `host:port` of the caller. */
  readonly remote: string;
  readonly reason: string;
}

interface Dependencies {
  readonly clock: Pick<Clock, "nowMs">;
  readonly log: Pick<Log, "warn">;
}

/** Warns of refused connections. A caller that keeps retrying gets one line a minute for each reason. */
export class RefusalLog {
  readonly #env: Dependencies;
  readonly #logged = new Set<string>();
  #forgetAtMs = 0;

  constructor(env: Dependencies) {
    this.#env = env;
  }

  warn(message: string, refusal: Refusal): void {
    const nowMs = this.#env.clock.nowMs();
    if (nowMs >= this.#forgetAtMs) {
      this.#logged.clear();
      this.#forgetAtMs = nowMs + REPEAT_AFTER_MS;
    }
    const name = `${parseAddress(refusal.remote)?.host} ${refusal.reason}`;
    if (this.#logged.has(name)) return;
    if (this.#logged.size < REMEMBERED_MAX) this.#logged.add(name);
    this.#env.log.warn(message, refusal);
  }
}
