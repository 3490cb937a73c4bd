import { expect, spyOn, test } from "bun:test";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { nodeId } from "../../../../protocol/ids.ts";
import type { Topology } from "../../../../protocol/messages.ts";
import { VirtualClock } from "../../../../test/support/virtual-clock.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { VacancyLeases } from "./vacancy-leases.ts";

const [SELF, OTHER] = [nodeId("n1"), nodeId("n2")];
const FROM_OTHER = { kind: "redisClients", node: SELF, name: utf8(OTHER), content: utf8("") } as const;

/** The node has published a message, and has asked for a lease. */
function setUp() {
  const clock = new VirtualClock();
  const requests: ReplySink[] = [];
  const topology = { nodes: [{ id: OTHER, isUp: true }] } as unknown as Topology;
  const leases = new VacancyLeases(
    {
      clock,
      cluster: { self: SELF, topology: () => topology },
      handler: { execute: (_request, sink) => void requests.push(sink) },
    },
    { isEmpty: true },
  );
  leases.needsMessage(OTHER);
  leases.sweep();
  return { clock, leases, requests, grant: () => requests.pop()!.reply(0, { kind: "boolean", value: true }) };
}

test("a grant that its revocation has overtaken has no effect", () => {
  const { leases, grant } = setUp();
  leases.respond({ ...FROM_OTHER, subject: "revokeVacancy" });
  grant();
  expect(leases.needsMessage(OTHER)).toBe(true);
});

test.each(["nowMs", "wallMs"] as const)("a lease ends a second after its request by %s", (reading) => {
  const { clock, leases, grant } = setUp();
  clock.advance(900);
  grant();
  expect(leases.needsMessage(OTHER)).toBe(false);
  const laterMs = clock[reading]() + 100;
  spyOn(clock, reading).mockReturnValue(laterMs);
  expect(leases.needsMessage(OTHER)).toBe(true);
});

test("a node asks for no lease long after its last message", () => {
  const { clock, leases, requests, grant } = setUp();
  grant();
  clock.advance(61_000);
  leases.sweep();
  expect(requests).toEqual([]);
});

test("a node grants no lease between brief subscriptions, or to an unknown node", () => {
  const { clock, leases } = setUp();
  const request = { ...FROM_OTHER, subject: "grantVacancy" } as const;
  expect(leases.subscribed(() => {})).toBe(true);
  expect(leases.respond(request)).toMatchObject({ value: false });
  clock.advance(10_000);
  expect(leases.respond({ ...request, name: utf8("n9") })).toMatchObject({ value: false });
  expect(leases.respond(request)).toMatchObject({ value: true });
});
