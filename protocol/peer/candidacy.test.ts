import { expect, test } from "bun:test";
import { encodeObject } from "../cbor-object.ts";
import { ProtocolError } from "../errors.ts";
import { nodeId } from "../ids.ts";
import { DECLINE_REASONS, decodeCandidacy, encodeCandidacy } from "./candidacy.ts";

test.each([undefined, ...DECLINE_REASONS])(
  "a candidacy with the reason %s survives its encoding",
  (reason) => {
    for (const reaches of [[], [nodeId("n1"), nodeId("n2")]])
      expect(decodeCandidacy(encodeCandidacy({ reason, reaches }))).toEqual({ reason, reaches });
    const starting = { reason, reaches: [], lacksIndexes: true };
    expect(decodeCandidacy(encodeCandidacy(starting))).toEqual(starting);
  },
);

test("a reason of a newer version counts as the worst one", () => {
  expect(decodeCandidacy(encodeObject({ reason: "later", reaches: [], more: 1 })).reason).toBe(
    DECLINE_REASONS.at(-1)!,
  );
});

test("a malformed candidacy is refused", () => {
  expect(() => decodeCandidacy(encodeObject({ reaches: "n1" }))).toThrow(ProtocolError);
});
