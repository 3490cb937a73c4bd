/** The log commands that a leader writes below feature level 3. `legacy-replay.ts` applies them. */

import type { Change, KeyEvent, LegacyEffects } from "../../../protocol/log/legacy-effects.ts";
import { isKeyMutation } from "../../../protocol/log/mutations.ts";
import type { SessionStamp } from "../../../protocol/messages.ts";
import { deadlineInLog, lifetimeInLog } from "../../data/deadlines.ts";
import type { DataWrite } from "../../data/requests.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import { nameOfBytes } from "../../lib/bytes.ts";
import type { WriteTransaction } from "../write/write-transaction.ts";

/** A native write is logged as it was sent, with its deadline in log time. */
export function legacyWrite(
  request: DataWrite,
  stamp: SessionStamp,
  { nowMs, wallMs }: WriteTransaction,
): DataWrite {
  if (!("expiry" in request) || (request.expiry !== "after" && request.expiry !== "at"))
    return { ...request, stamp };
  const convert = request.expiry === "after" ? lifetimeInLog : deadlineInLog;
  return { ...request, stamp, expiryMs: convert(request.expiryMs, nowMs, wallMs) };
}

/** Redis commands are logged as the whole final values of the keys that they wrote. */
export function legacyEffects(
  transaction: WriteTransaction,
  stamp: SessionStamp,
  reply: Uint8Array,
): LegacyEffects {
  const written = new Map<string, Uint8Array>();
  const events: KeyEvent[] = [];
  let clears = false;
  for (const mutation of transaction.mutations()) {
    if (mutation.kind === "clear") clears = true;
    else if (isKeyMutation(mutation)) {
      written.set(nameOfBytes(mutation.key), mutation.key);
      if (mutation.event !== NO_EVENT) events.push(mutation);
    }
  }
  // The overlay holds the values of written keys, so they stay valid until the next write.
  const changes = [...written.values()].map((key): Change => {
    const entry = transaction.get(key);
    return { key, value: entry?.value, deadline: entry?.expiresAt ?? 0 };
  });
  // The leader does not log the writes that it expects replicas to skip.
  return {
    kind: "legacyEffects",
    stamp,
    skipped: 0,
    clears,
    changes,
    reply,
    events,
    keyspace: transaction.keyspace,
  };
}
