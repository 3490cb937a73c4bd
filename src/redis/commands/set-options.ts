import type { PutCondition } from "../../../protocol/messages.ts";
import type { Clock } from "../../env/env.ts";
import { type Arguments, optionName } from "../arguments.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { CLEAR, type ExpiryChange, isUnit, KEEP, parseTime, type Unit } from "./expiry-options.ts";
import { conditionOption, type ValueCondition } from "./value-conditions.ts";

/** The options of `SET key value`. */
export interface SetOptions extends ExpiryChange {
  readonly condition: PutCondition;
  /** As in Redis, NX or XX may follow it but not precede it. Both conditions must then hold. */
  readonly valueCondition: ValueCondition | undefined;
  readonly returnsOld: boolean;
}

/**
 * Reads the options of SET, or those of MSETEX from the index `first` on. Like Redis, it checks the syntax
 * before the time.
 */
export function parseSetOptions(
  args: Arguments,
  clock: Pick<Clock, "wallMs">,
  command: "set" | "msetex" = "set",
  first = 3,
): SetOptions | { readonly error: string } {
  let condition: PutCondition = "always";
  let valueCondition: ValueCondition | undefined;
  let returnsOld = false;
  let expiry: Unit | "KEEPTTL" | undefined;
  let time: Uint8Array | undefined;
  for (let i = first; i < args.length; i++) {
    const option = optionName(args[i]!);
    const comparison = conditionOption(args[i]!);
    if (comparison !== undefined && command === "set") {
      const isOnly = condition === "always" && (valueCondition?.option ?? comparison) === comparison;
      if (!isOnly || i + 1 === args.length) return { error: SYNTAX_ERROR };
      valueCondition = { option: comparison, operand: args[++i]! };
    } else if (option === "NX" || option === "XX") {
      const wanted = option === "NX" ? "ifAbsent" : "ifPresent";
      if (condition !== "always" && condition !== wanted) return { error: SYNTAX_ERROR };
      condition = wanted;
    } else if (option === "GET" && command === "set") {
      returnsOld = true;
    } else if (option === "KEEPTTL") {
      if (time !== undefined) return { error: SYNTAX_ERROR };
      expiry = option;
    } else {
      // Redis accepts the same unit twice, and takes the later time.
      const isValid = isUnit(option) && (expiry === undefined || expiry === option) && i + 1 < args.length;
      if (!isValid) return { error: SYNTAX_ERROR };
      expiry = option;
      time = args[++i]!;
    }
  }
  const change =
    expiry === undefined
      ? CLEAR
      : expiry === "KEEPTTL"
        ? KEEP
        : parseTime(expiry, time!, "positive", command, clock);
  return "error" in change
    ? change
    : { condition, valueCondition, returnsOld, expiry: change.expiry, expiryMs: change.expiryMs };
}
