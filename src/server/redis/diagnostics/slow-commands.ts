import type { ClientResponse } from "../../../../protocol/messages.ts";
import { utf8 } from "../../../lib/bytes.ts";
import { bytesAsJson } from "../../../lib/json-bytes.ts";
import type { SlowLog } from "./slow-log.ts";

const COMMANDS_MAX = 100;

/** The newest entries of the slow log, as the body of `GET /v1/slow-commands`. */
export function slowCommandsResponse(slow: SlowLog): ClientResponse {
  const commands = slow
    .newest(COMMANDS_MAX)
    .map((command) => ({ ...command, args: command.args.map(bytesAsJson) }));
  return { kind: "value", value: utf8(`${JSON.stringify({ commands })}\n`), ageMs: 0 };
}
