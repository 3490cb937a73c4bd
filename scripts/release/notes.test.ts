import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { version } from "../../package.json";
import { ROOT } from "../../test/house/source-files.ts";
import { releaseNotes } from "./notes.ts";

const UPGRADE = `# Upgrade

## Urgent notes

An old bug. See [a](../SECURITY.md#scripts) and [b](tour.md).

## Upgrade a cluster
`;

const CHANGELOG = `# Changelog

## 2.0.0

**Urgency: high.** A new bug.

### Details

See [c](docs/tour.md), [d](#100) and [e](https://example.com/e).

## 1.0.0

A note without an urgency.
`;

const read = (page: string): string => (page === "CHANGELOG.md" ? CHANGELOG : UPGRADE);

test("the notes begin with the urgency, omit other versions, and link from the root", () => {
  expect(releaseNotes(read, "2.0.0").split("\n\n")).toEqual([
    "**Urgency: high.** A new bug.",
    "## Urgent notes",
    "An old bug. See [a](SECURITY.md#scripts) and [b](docs/tour.md).",
    "## Upgrading to 2.0.0",
    "Follow [the upgrade procedure](docs/upgrade.md#upgrade-a-cluster).",
    "### Details",
    "See [c](docs/tour.md), [d](CHANGELOG.md#100) and [e](https://example.com/e).\n",
  ]);
});

test("a version without notes, or without an urgency, is refused", () => {
  expect(() => releaseNotes(read, "2.0")).toThrow('CHANGELOG.md has no section "2.0"');
  expect(() => releaseNotes(read, "1.0.0")).toThrow("does not begin with");
});

test("the changelog has the notes for this version", () => {
  const notes = releaseNotes((page) => readFileSync(join(ROOT, page), "utf8"), version);
  expect(notes).toMatch(/^\*\*Urgency: (critical|high|low)\.\*\*/);
});
