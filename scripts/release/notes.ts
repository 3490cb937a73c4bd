import { posix } from "node:path";

const CHANGELOG = "CHANGELOG.md";
const UPGRADE = "docs/upgrade.md";

/**
 * Makes the release notes of `version`: its urgency, the urgent notes on all versions, and then the rest of
 * its section in the changelog. `read` returns a page by its path from the repository's root, where links
 * also start.
 */
export function releaseNotes(read: (page: string) => string, version: string): string {
  const [urgency, ...others] = sectionOf(read, CHANGELOG, version).split("\n\n");
  if (!urgency!.startsWith("**Urgency: "))
    throw new Error(`the section "${version}" of ${CHANGELOG} does not begin with "**Urgency: "`);
  const parts = [
    urgency,
    "## Urgent notes",
    sectionOf(read, UPGRADE, "Urgent notes"),
    `## Upgrading to ${version}`,
    `Follow [the upgrade procedure](${UPGRADE}#upgrade-a-cluster).`,
    ...others,
  ];
  return `${parts.join("\n\n")}\n`;
}

function sectionOf(read: (page: string) => string, page: string, heading: string): string {
  const sections = read(page).split(/^## /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no section "${heading}"`);
  const fromRoot = (link: string): string =>
    link.startsWith("#") ? page + link : posix.join(posix.dirname(page), link);
  return section
    .slice(heading.length)
    .trim()
    .replaceAll(/(?<=\]\()(?![a-z]+:)[^)\s]+(?=\))/g, fromRoot);
}
