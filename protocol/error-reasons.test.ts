import { expect, test } from "bun:test";
import { frameOf, written } from "../test/support/protocol/frames.ts";
import { encodeObject } from "./cbor-object.ts";
import { decodeResponse, encodeResponse } from "./client/response-codec.ts";
import { REASONS, reasonInText } from "./error-reasons.ts";
import { errorForClients, errorResponse, errorWithReason, LEADER_BUSY } from "./errors.ts";
import type { Frame } from "./frame.ts";
import type { ClientResponse } from "./messages.ts";

function sent(response: ClientResponse): Frame {
  return frameOf(written((writer) => encodeResponse(writer, response, 1)));
}

// Released versions send and recognize the rows of the next two tests. Never change one.
test.each([
  [1, "leaderBusy", "BLOCKED"],
  [2, "stillEvicting", "BLOCKED"],
  [3, "responseDropped", "UNAVAILABLE"],
  [4, "damagedRecord", "INTERNAL"],
] as const)("reason %d, %s, is recognized only by its number", (number, reason, error) => {
  expect(REASONS[reason]).toMatchObject({ number, error });
  expect(decodeResponse(sent(errorWithReason(reason)))).toMatchObject({ reason });
  expect(decodeResponse(sent(errorResponse(error, REASONS[reason].text)))).not.toHaveProperty("reason");
});

test.each([
  [5, "blocked", "UNAVAILABLE", "blocked: "],
  [6, "needsTls", "UNAUTHENTICATED", "this node takes only encrypted connections: use TLS"],
  [7, "outdatedCopy", "WRONG_CLUSTER", "outdated copy"],
  [8, "overflow", "NOT_AN_INTEGER", "overflow"],
] as const)("reason %d, %s, keeps its number and its text", (number, reason, error, text) => {
  expect(REASONS[reason]).toMatchObject({ number, error, text });
  expect(decodeResponse(sent(errorResponse(error, text)))).toMatchObject({ reason });
});

test("an error that only quotes such a text has no reason", () => {
  expect(reasonInText("BAD_REQUEST", "blocked: why")).toBeUndefined();
  expect(reasonInText("UNAVAILABLE", 'the key "blocked: 1" has no leader')).toBeUndefined();
});

test("the number identifies a reason whatever the text", () => {
  const reworded = { ...LEADER_BUSY, message: "later, please", clock: 5, timeMs: 6 };
  expect(decodeResponse(sent(reworded))).toEqual(reworded);
});

test("unknown reasons and unknown fields of the extension are ignored", () => {
  const plain = errorResponse("BLOCKED", "why");
  const withExtension = (fields: object): ClientResponse =>
    decodeResponse({ ...sent(plain), extension: encodeObject(fields) });
  expect(withExtension({ reason: 999 })).toStrictEqual(plain);
  expect(withExtension({ later: "x", reason: 1 })).toMatchObject({ reason: "leaderBusy" });
});

test("a response without a reason has no extension field", () => {
  for (const response of [{ kind: "boolean", value: true }, errorResponse("TIMEOUT", "why")] as const)
    expect(sent(response).extension).toBeUndefined();
});

test("clients get BLOCKED as UNAVAILABLE, with the prefix that released clients match", () => {
  expect(errorForClients(LEADER_BUSY)).toMatchObject({
    error: "UNAVAILABLE",
    message: `blocked: ${LEADER_BUSY.message}`,
    reason: "blocked",
  });
});
