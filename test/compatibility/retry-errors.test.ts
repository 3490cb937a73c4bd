/** Version 0.8.0 and today's code recognize each other's errors that lead to a retry. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { decodeResponse, encodeResponse } from "../../protocol/client/response-codec.ts";
import {
  type ErrorResponse,
  errorForClients,
  LEADER_BUSY,
  RESPONSE_DROPPED,
  STILL_EVICTING,
} from "../../protocol/errors.ts";
import { acceptsExtensions } from "../../protocol/frame-extension.ts";
import { outcomeOf } from "../../src/net/outcome.ts";
import { frameOf, written } from "../support/protocol/frames.ts";
import { RELEASES, releasedSources } from "./earlier-release.ts";

test.each(await releasedSources([RELEASES[7]]))(
  "$version: both versions take the other's errors for the same retries",
  async ({ root }) => {
    const errors = await import(join(root, "protocol/errors.ts"));
    const codec = await import(join(root, "protocol/client/response-codec.ts"));
    const { THIS_PROGRAM } = await import(join(root, "protocol/features.ts"));
    const toReleased = (response: ErrorResponse): ErrorResponse =>
      codec.decodeResponse(
        frameOf(written((writer) => encodeResponse(writer, response, 1, acceptsExtensions(THIS_PROGRAM)))),
      );
    const fromReleased = (response: ErrorResponse): ReturnType<typeof decodeResponse> =>
      decodeResponse(frameOf(written((writer) => codec.encodeResponse(writer, response, 1))));

    for (const [reason, released, current] of [
      ["leaderBusy", errors.LEADER_BUSY, LEADER_BUSY],
      ["stillEvicting", errors.STILL_EVICTING, STILL_EVICTING],
      ["responseDropped", errors.NO_ROOM, RESPONSE_DROPPED],
    ]) {
      expect(toReleased(current)).toEqual(released);
      expect(outcomeOf(fromReleased(released))).toMatchObject({ kind: "retry", reason });
    }
    expect(errors.isBlockedMessage(toReleased(errorForClients(LEADER_BUSY)).message)).toBe(true);
    expect(fromReleased(errors.errorForClients(errors.LEADER_BUSY))).toMatchObject({ reason: "blocked" });
  },
);
