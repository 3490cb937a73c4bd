/** The options of XADD and XTRIM. */
import type { StreamId } from "../../data/stream/id.ts";
import { trimUnreferenced, trimWithReferences } from "../../data/stream/references.ts";
import type { Stream } from "../../data/stream/stream.ts";
import { type Arguments, integer, optionName } from "../arguments.ts";
import { CommandError, SYNTAX_ERROR } from "../errors.ts";
import { exactId, isPolicy, isSymbol, type Policy } from "./stream-parts.ts";

export interface TrimOptions {
  /** MAXLEN, or the id of MINID. */
  threshold: number | StreamId | undefined;
  isApproximate: boolean;
  /** The maximum number of entries to remove; 0: any number. */
  limit: number | undefined;
  policy: Policy | undefined;
  /** The rest belongs to XADD. */
  createsStream: boolean;
  /** `undefined`: the argument is `*`. */
  id: StreamId | undefined;
  /** The argument is `*` or `ms-*`. */
  picksSequence: boolean;
  fieldsAt: number;
  /** The arguments of IDMP. IDMPAUTO has no `message`. */
  producer: Uint8Array | undefined;
  message: Uint8Array | undefined;
}

/** The default of LIMIT, as in Redis. */
const APPROXIMATE_LIMIT = 10_000;

export function parseTrimming(args: Arguments, isAdd: boolean): TrimOptions {
  const options: TrimOptions = {
    threshold: undefined,
    isApproximate: false,
    limit: undefined,
    policy: undefined,
    createsStream: true,
    id: undefined,
    picksSequence: true,
    fieldsAt: 0,
    producer: undefined,
    message: undefined,
  };
  let i = 2;
  for (; i < args.length && !(isAdd && isSymbol(args[i]!, "*")); i++) {
    const option = optionName(args[i]!);
    const hasValue = i + 1 < args.length;
    if (hasValue && (option === "MAXLEN" || option === "MINID")) {
      if (options.threshold !== undefined)
        throw syntaxError("MAXLEN and MINID options at the same time are not compatible");
      if (i + 2 < args.length) {
        options.isApproximate = isSymbol(args[i + 1]!, "~");
        if (options.isApproximate || isSymbol(args[i + 1]!, "=")) i++;
      }
      options.threshold = option === "MINID" ? exactId(args[++i]!) : nonNegative(args[++i]!, option);
    } else if (hasValue && option === "LIMIT") options.limit = nonNegative(args[++i]!, option);
    else if (options.policy === undefined && isPolicy(option)) options.policy = option;
    else if (!isAdd) throw new CommandError(SYNTAX_ERROR);
    else if (option === "NOMKSTREAM") options.createsStream = false;
    else if (option === "IDMP" ? i + 2 < args.length : hasValue && option === "IDMPAUTO") {
      if (options.producer !== undefined) throw syntaxError("IDMP/IDMPAUTO specified multiple times");
      options.producer = args[++i]!;
      if (option === "IDMP") options.message = args[++i]!;
      if (options.producer.length === 0) throw syntaxError(`${option} requires a non-empty producer ID`);
      if (options.message?.length === 0) throw syntaxError("IDMP requires a non-empty idempotent ID");
    } else {
      const id = args[i]!;
      options.picksSequence = id.indexOf(0x2d) === id.length - 2 && id.at(-1) === 0x2a;
      options.id = exactId(options.picksSequence ? id.subarray(0, -2) : id);
      if (options.producer !== undefined)
        throw syntaxError("IDMP/IDMPAUTO can be used only with auto-generated IDs");
      break;
    }
  }
  options.fieldsAt = i + 1;
  if (options.threshold === undefined) {
    if (options.limit) throw syntaxError("LIMIT cannot be used without specifying a trimming strategy");
    if (!isAdd) throw syntaxError("XTRIM must be called with a trimming strategy");
  }
  if (options.limit !== undefined && !options.isApproximate)
    throw syntaxError("LIMIT cannot be used without the special ~ option");
  return options;
}

/** Returns the number of removed entries. */
export function trim(
  stream: Stream,
  { threshold, isApproximate, limit = APPROXIMATE_LIMIT, policy }: TrimOptions,
): number {
  if (threshold === undefined) return 0;
  const excess =
    typeof threshold === "number"
      ? stream.length - threshold
      : stream.entries.rankOf(threshold) - stream.span.from;
  if (excess <= 0) return 0;
  const count = isApproximate ? stream.approximateCount(excess, limit || excess) : excess;
  if (count === 0) return 0;
  // To reach MAXLEN, a later entry may take the place of one that must stay.
  if (policy === "ACKED")
    return trimUnreferenced(stream, count, typeof threshold === "number" ? stream.length : excess);
  if (policy === "DELREF") trimWithReferences(stream, count);
  else stream.trim(count);
  return count;
}

function nonNegative(argument: Uint8Array, option: string): number {
  const value = integer(argument);
  if (value < 0) throw new CommandError(`ERR The ${option} argument must be >= 0.`);
  return value;
}

function syntaxError(reason: string): CommandError {
  return new CommandError(`${SYNTAX_ERROR}, ${reason}`);
}
