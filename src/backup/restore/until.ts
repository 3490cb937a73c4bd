const DATE = /(\d{4})-?(\d\d)-?(\d\d)/;
const TIME = /(\d\d?):?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?/;
const ZONE = /(Z|UTC|GMT)|([+-]\d\d(?::?\d\d)?)/;
const ISO_8601 = new RegExp(`^${DATE.source}(?:(?:T| +)${TIME.source})? *(?:${ZONE.source})?$`, "i");

/**
 * An ISO 8601 time in milliseconds since the epoch; `undefined`: it is invalid. A time without a zone is
 * local.
 */
export function parseTime(text: string): number | undefined {
  const match = ISO_8601.exec(text.trim());
  if (match === null) return undefined;
  const [year, month, day, hour, minute, second] = match.slice(1, 7).map((field = "0") => Number(field));
  const [fraction = "", utc, offset = Temporal.Now.timeZoneId()] = match.slice(7);
  const millisecond = Number(fraction.padEnd(3, "0").slice(0, 3));
  try {
    const time = new Temporal.PlainDateTime(year!, month!, day!, hour, minute, second, millisecond);
    return time.toZonedDateTime(utc === undefined ? offset : "UTC").epochMilliseconds;
  } catch {
    return undefined;
  }
}
