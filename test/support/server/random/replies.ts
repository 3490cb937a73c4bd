const CR = 0x0d;

/**
 * The end of the reply that begins at `at`, of any type in RESP2 or RESP3; `undefined`: it is not complete.
 */
export function endOfReply(bytes: Buffer, at: number): number | undefined {
  const line = bytes.indexOf(CR, at);
  if (line < 0 || line + 2 > bytes.length) return undefined;
  const next = line + 2;
  const type = String.fromCharCode(bytes[at]!);
  if (!"$=!*~%>|".includes(type)) return next;
  const length = Number(bytes.toString("latin1", at + 1, line));
  if (length < 0) return next;
  if ("$=!".includes(type)) return next + length + 2 <= bytes.length ? next + length + 2 : undefined;
  let end: number | undefined = next;
  // An attribute stands before a reply.
  const items = type === "%" ? 2 * length : type === "|" ? 2 * length + 1 : length;
  for (let i = 0; i < items && end !== undefined; i++) end = endOfReply(bytes, end);
  return end;
}

/** Hides the times in replies about streams, and the size of Redis' radix tree. */
export function withoutTimes(reply: string): string {
  return reply
    .replace(/(radix-tree-\w+|idle|inactive)\r\n:\d+/g, "$1")
    .replace(/:\d{13}\r\n/g, "time")
    .replace(/(\*4\r\n\$\d+\r\n\d+-\d+\r\n\$\d+\r\n.*\r\n):\d+/g, "$1idle");
}
