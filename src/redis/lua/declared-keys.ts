import { fromUtf8 } from "../../lib/bytes.ts";

/** Commands that have one key, as their first argument, or none. */
const ONE_KEY =
  /^(get|set|setnx|setex|psetex|getset|getex|getdel|strlen|append|getrange|setrange|incr|decr|incrby|decrby|incrbyfloat|setbit|getbit|bitcount|bitpos|bitfield|type|dump|restore|p?expire(at)?|p?ttl|p?expiretime|persist)$/i;
const NO_KEY = /^(time|ping|echo)$/i;
/** The time of the analysis grows faster than the text, and no time limit applies to it. */
const TEXT_BYTES_MAX = 4096;

/**
 * Whether a script certainly uses no other keys than those in KEYS. Then it only has to wait for commands on these; any other script waits
 * for all commands of its connection. It recognizes calls like `redis.call('GET', KEYS[1])`, also with `local key = KEYS[1]` before.
 */
export function usesDeclaredKeys(text: Uint8Array): boolean {
  if (text.length > TEXT_BYTES_MAX) return false;
  const source = fromUtf8(text).replace(/--\[\[[\s\S]*?\]\]|--[^\n]*/g, " ");
  if (/\b(loadstring|load|_G|server)\b/.test(source)) return false;
  const isKeysChanged = /\bKEYS\b\s*\[[^\]]*\]\s*=(?!=)/.test(source);
  if (isKeysChanged || /\bKEYS\b(?!\s*\[)/.test(source.replace(/#\s*KEYS\b/g, ""))) return false;
  const isKey = (argument: string): boolean =>
    /^KEYS\s*\[\s*\w+\s*\]$/.test(argument) ||
    (/^[A-Za-z_]\w*$/.test(argument) && isNameOfKey(source, argument));
  // Every mention of `redis` must be a call that is understood, or harmless.
  const rest = source.replace(
    /\bredis\s*\.\s*p?call\s*\(\s*(['"])(\w+)\1\s*(?:,\s*(KEYS\s*\[\s*\w+\s*\]|\w+)\s*(?=[,)])|(?=\)))/g,
    (call, _quote, command: string, argument: string | undefined) => {
      if (NO_KEY.test(command)) return "";
      return ONE_KEY.test(command) && argument !== undefined && isKey(argument) ? "" : call;
    },
  );
  return !/\bredis\b(?!\s*\.\s*(error_reply|status_reply|sha1hex|log|LOG_\w+|replicate_commands)\b)/.test(
    rest,
  );
}

/** Whether a local name always stands for a key: it is assigned once, from KEYS. */
function isNameOfKey(source: string, name: string): boolean {
  const assignments = source.match(new RegExp(`\\b${name}\\b\\s*(?:,[^=\\n]*)?=(?!=)`, "g")) ?? [];
  const others = new RegExp(
    `(?:,\\s*${name}\\b[^=\\n()]*=(?!=))|function[^)]*\\b${name}\\b|\\bfor\\b[^\\n]*\\b${name}\\b`,
  );
  const fromKeys = new RegExp(
    `\\blocal\\s+${name}\\s*=\\s*KEYS\\s*\\[\\s*\\w+\\s*\\]\\s*(?:[;\\n]|local\\b|$)`,
  );
  return assignments.length === 1 && fromKeys.test(source) && !others.test(source);
}
