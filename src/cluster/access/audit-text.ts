/**
 * What the audit log says about an event: no passwords, no control characters, and a line of bounded length.
 */
import type { ChangeUser, ClientResponse } from "../../../protocol/messages.ts";
import { escapeControls, shorten } from "../../lib/printable-text.ts";
import type { AuditEvent } from "../../net/access.ts";
import { redactRule } from "../../security/rule-text.ts";
import { newUser, withRule } from "../../security/user.ts";

const REDACTED = "(redacted)";
/** No valid rule or name is longer. */
const TEXT_LENGTH_MAX = 1024;
/** The details of a change that took effect, and those of an attempt, which any user can make. */
const CHANGE_LENGTH_MAX = 256 * 1024;
const ATTEMPT_LENGTH_MAX = 2048;

export function auditLine(time: string, event: AuditEvent): string {
  const text = toJson(event.details);
  const fits = text.length <= (event.result === "done" ? CHANGE_LENGTH_MAX : ATTEMPT_LENGTH_MAX);
  return `${toJson({ time, ...event, details: fits ? event.details : { truncated: text } })}\n`;
}

export function resultOf(response: ClientResponse): string {
  if (response.kind !== "error") return "done";
  // An invalid rule may be a password that lacks its `>`.
  return `${response.error}: ${response.message.replace(/ modifier '.*': /s, " modifier: ")}`;
}

/** The arguments of a change that has failed may have a password anywhere. */
export function userChangeDetails({ user, rules }: ChangeUser, hasFailed: boolean): AuditEvent["details"] {
  const redact = (rule: string): string => {
    if (/^[<>#!]/.test(rule)) return rule[0] + REDACTED;
    if (!hasFailed) return rule;
    return typeof withRule(newUser(user), rule) === "string" ? REDACTED : redactRule(rule, REDACTED);
  };
  return {
    user: hasFailed ? redactRule(user, REDACTED) : redact(user),
    rules: rules?.map(redact) ?? "deleted",
  };
}

function toJson(value: object): string {
  return escapeControls(
    JSON.stringify(value, (_key, item: unknown) =>
      typeof item === "string" ? shorten(item, TEXT_LENGTH_MAX) : item,
    ),
  );
}
