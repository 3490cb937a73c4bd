import { expect, test } from "bun:test";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { nodeId } from "../../../../protocol/ids.ts";
import type { RedisClients } from "../../../../protocol/messages.ts";
import { VirtualClock } from "../../../../test/support/virtual-clock.ts";
import { Pauses } from "../../../time/pauses.ts";
import { MetadataWait } from "./metadata-wait.ts";
import type { SharingDependencies } from "./sharing.ts";

test.each([
  [8100, 8100],
  [Number.POSITIVE_INFINITY, 8500],
])(
  "a node pauses for 8 s, and applies a change at %d ms: the wait lasts %d ms",
  async (appliedMs, waitMs) => {
    const clock = new VirtualClock();
    const startMs = clock.nowMs();
    const elapsedMs = (): number => clock.nowMs() - startMs;
    const pauses = new Pauses(clock);
    pauses.heard(nodeId("n2"), true);
    const execute = ({ node }: RedisClients, sink: ReplySink): void => {
      clock.timer(node === "n2" ? Math.max(0, 8000 - elapsedMs()) : 0, () =>
        sink.reply(0, { kind: "integer", value: node === "n2" && elapsedMs() < appliedMs ? 1n : 2n }),
      );
    };
    const cluster = { self: "n1", topology: () => ({ nodes: [{ id: "n2", isUp: true }] }) };
    const deps = { clock, pauses, cluster, handler: { execute }, isActive: () => true, waitMs: 1000 };
    let waitedMs: number | undefined;
    new MetadataWait(deps as unknown as SharingDependencies).untilApplied(() => {
      waitedMs = elapsedMs();
    });
    await clock.until(() => waitedMs !== undefined);
    expect(waitedMs).toBeCloseTo(waitMs, -2);
  },
);
