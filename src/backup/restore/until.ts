const DATE = /(\d{4})-?(\d\d)-?(\d\d)/;
const TIME = /(\d\d?):?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?/;
const ZONE = /(Z|UTC|GMT)|([+-])(\d\d)(?::?(\d\d))?/;
const ISO_8601 = new RegExp(`^${DATE.source}(?:(?:T| +)${TIME.source})? *(?:${ZONE.source})?$`, "i");

/**
 * An ISO 8601 time in milliseconds since the epoch; `undefined`: it is invalid. A time without a zone is
 * local.
 */
export function parseTime(text: string): number | undefined {
  const match = ISO_8601.exec(text.trim());
  if (match === null) return undefined;
  const [year, month, day, hours, minutes, seconds] = match.slice(1, 7).map((field = "0") => Number(field));
  const [fraction = "", utc, sign, zoneHours = "0", zoneMinutes = "0"] = match.slice(7);
  const ms = Number(fraction.padEnd(3, "0").slice(0, 3));
  const fields = [year!, month! - 1, day!, hours!, minutes!, seconds!, ms] as const;
  const inUtc = new Date(Date.UTC(...fields));
  // Date would turn 30 February into a day of March.
  const exists = inUtc.getUTCMonth() === month! - 1 && inUtc.getUTCDate() === day;
  if (!exists || minutes! > 59 || seconds! > 59 || Number(zoneHours) > 23 || Number(zoneMinutes) > 59)
    return undefined;
  if (utc === undefined && sign === undefined) return new Date(...fields).getTime();
  const offsetMs = (Number(zoneHours) * 60 + Number(zoneMinutes)) * 60_000;
  return inUtc.getTime() - (sign === "-" ? -offsetMs : offsetMs);
}
