import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { version } from "../../package.json";
import { ROOT } from "../../test/house/source-files.ts";
import { releaseNotes } from "./notes.ts";

const PAGE = `# Upgrade

## Urgent notes

An old bug.

## Upgrading to 2.0.0

**Urgency: high.** A new bug.

### Details

See [a](../SECURITY.md#scripts), [b](tour.md) and [c](https://example.com/c).

## Upgrading to 1.0.0

A note without an urgency.
`;

test("the notes begin with the urgency, omit other versions, and link from the root", () => {
  expect(releaseNotes(PAGE, "2.0.0").split("\n\n")).toEqual([
    "**Urgency: high.** A new bug.",
    "## Urgent notes",
    "An old bug.",
    "## Upgrading to 2.0.0",
    "Follow [the upgrade procedure](docs/upgrade.md#upgrade-a-cluster).",
    "### Details",
    "See [a](SECURITY.md#scripts), [b](docs/tour.md) and [c](https://example.com/c).\n",
  ]);
});

test("a version without notes, or without an urgency, is refused", () => {
  expect(() => releaseNotes(PAGE, "2.0")).toThrow('has no section "Upgrading to 2.0"');
  expect(() => releaseNotes(PAGE, "1.0.0")).toThrow("does not begin with");
});

test("the manual has the notes for this version", () => {
  const page = readFileSync(join(ROOT, "docs/upgrade.md"), "utf8");
  expect(releaseNotes(page, version)).toMatch(/^\*\*Urgency: (critical|high|low)\.\*\*/);
});
