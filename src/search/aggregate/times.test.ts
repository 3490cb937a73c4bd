/** The expected values are those of glibc 2.36. */
import { expect, test } from "bun:test";
import { formatTime, parseTime, timeOf } from "./times.ts";

test.each([
  [1709629507, "%a %A %b %B %h %C %y %Y %m %d %e %j", "Tue Tuesday Mar March Mar 20 24 2024 03 05  5 065"],
  [1709629507, "%H %I %k %l %M %S %p %P %s %z %Z%n%t%%", "09 09  9  9 05 07 AM am 1709629507 +0000 GMT\n\t%"],
  [1709672707, "%c|%x|%X", "Tue Mar  5 21:05:07 2024|03/05/24|21:05:07"],
  [1709672707, "%D|%F|%r|%R|%T", "03/05/24|2024-03-05|09:05:07 PM|21:05|21:05:07"],
  [1709629507, "%-d %_m %0e %^b", "5  3 05 MAR"],
  [1609632000, "%G %g %V %U %W %u %w", "2020 20 53 01 00 7 0"],
  [1735516800, "%G %g %V %U %W %u %w", "2025 25 01 52 53 1 1"],
  [-2203891201, "%F %T", "1900-02-28 23:59:59"],
  [4107542400, "%F %j", "2100-03-01 060"],
  [951782400, "%F %j", "2000-02-29 060"],
  [0, "", null],
])("%p in the format %j is %j", (seconds, format, text) => {
  expect(formatTime(timeOf(seconds), format)).toBe(text);
});

test("a text of 1,024 bytes is too long", () => {
  expect(formatTime(timeOf(0), `${"%Y".repeat(255)}abc`)).toHaveLength(1023);
  expect(formatTime(timeOf(0), "%Y".repeat(256))).toBeNull();
});

test.each([
  ["2024-03-05T10:00:00Z", "%Y-%m-%d", 1709596800],
  ["25/12/2024", "%m/%d/%Y", null],
  ["02/31/24", "%D", 1709337600],
  ["2024-03", "%F", null],
  ["2024", "%Y", 1703980800],
  ["10:30", "%R", -2209037400],
  ["5 march   2024 UTC", "%d %b %Y %Z", 1709596800],
  ["2024-03-05 10:00+02:00", "%F %R%z", 1709632800],
  ["2024-03-05 10:00+2", "%F %R%z", null],
  ["+02:", "%z:", -2209075200],
  ["Tue Mar  5 09:05:07 2024", "%c", 1709629507],
  ["1/1/69 12:00:61 am", "%x %r", -31535939],
  ["1/1/68 1 PM", "%x %I %p", 3092648400],
  ["202445", "%Y%m%d", 1712275200],
  ["2024 366", "%Y %j", 1735603200],
  ["2024 10 Sun", "%Y %U %a", 1710028800],
  ["2024 10 7", "%Y %W %u", 1710028800],
  ["19 05 1 1", "%C %y %m %d", -2051222400],
  ["1709629507.5", "%s", 1709629507],
])("%j in the format %j is %p", (text, format, seconds) => {
  expect(parseTime(text, format)).toBe(seconds);
});

test.each(["%f", "%Ey", "%5d", "%"])("the directive %s is refused, whatever the text", (directive) => {
  const message = `the time directive \`${directive.slice(0, 2)}\``;
  expect(() => formatTime(timeOf(0), `%Y${directive}`)).toThrow(message);
  expect(() => parseTime("none", `%Y${directive}`)).toThrow(message);
});
