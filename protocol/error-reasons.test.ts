import { expect, test } from "bun:test";
import { frameOf, written } from "../test/support/protocol/frames.ts";
import { encodeObject } from "./cbor-object.ts";
import { decodeResponse, encodeResponse } from "./client/response-codec.ts";
import { REASONS, reasonInText } from "./error-reasons.ts";
import { errorForClients, errorResponse, LEADER_BUSY } from "./errors.ts";
import type { Frame } from "./frame.ts";
import type { ClientResponse } from "./messages.ts";

/** What released versions send and recognize. Never change a row. */
const RELEASED = [
  [1, "leaderBusy", "BLOCKED", "the leader is busy with other requests; nothing was done, try again"],
  [
    2,
    "stillEvicting",
    "BLOCKED",
    "eviction is still making room in the keyspace; nothing was done, try again",
  ],
  [3, "responseDropped", "UNAVAILABLE", "too many large values wait to be sent between two nodes; try again"],
  [
    4,
    "damagedRecord",
    "INTERNAL",
    "the request needs a record that is damaged on the node's disk; nothing was changed. Run: flotilla doctor",
  ],
  [5, "blocked", "UNAVAILABLE", "blocked: "],
  [6, "needsTls", "UNAUTHENTICATED", "this node takes only encrypted connections: use TLS"],
  [7, "outdatedCopy", "WRONG_CLUSTER", "outdated copy"],
] as const;

function sent(response: ClientResponse, acceptsExtensions: boolean): Frame {
  return frameOf(written((writer) => encodeResponse(writer, response, 1, acceptsExtensions)));
}

test.each([...RELEASED])("reason %d, %s, keeps its number and its text", (number, reason, error, text) => {
  expect(REASONS[reason]).toMatchObject({ number, error, text });
  expect(decodeResponse(sent(errorResponse(error, text), false))).toMatchObject({ reason });
});

test("an error that only quotes such a text has no reason", () => {
  expect(reasonInText("BAD_REQUEST", LEADER_BUSY.message)).toBeUndefined();
  expect(reasonInText("BLOCKED", `${LEADER_BUSY.message}; a disk is full`)).toBeUndefined();
  expect(reasonInText("UNAVAILABLE", 'the key "blocked: 1" has no leader')).toBeUndefined();
});

test("the number identifies a reason whatever the text", () => {
  const reworded = { ...LEADER_BUSY, message: "later, please", clock: 5, timeMs: 6 };
  expect(decodeResponse(sent(reworded, true))).toEqual(reworded);
  expect(decodeResponse(sent(reworded, false))).not.toHaveProperty("reason");
});

test("unknown reasons and unknown fields of the extension are ignored", () => {
  const plain = errorResponse("BLOCKED", "why");
  const withExtension = (fields: object): ClientResponse =>
    decodeResponse({ ...sent(plain, true), extension: encodeObject(fields) });
  expect(withExtension({ reason: 999 })).toStrictEqual(plain);
  expect(withExtension({ later: "x", reason: 1 })).toMatchObject({ reason: "leaderBusy" });
});

test("a response without a reason has no extension field", () => {
  for (const response of [{ kind: "boolean", value: true }, errorResponse("TIMEOUT", "why")] as const)
    expect(sent(response, true)).toStrictEqual(sent(response, false));
});

test("clients get BLOCKED as UNAVAILABLE, with the prefix that released clients match", () => {
  expect(errorForClients(LEADER_BUSY)).toMatchObject({
    error: "UNAVAILABLE",
    message: `blocked: ${LEADER_BUSY.message}`,
    reason: "blocked",
  });
});
