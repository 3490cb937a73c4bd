import { posix } from "node:path";

/**
 * Makes the release notes of `version` from `page`, the text of `docs/upgrade.md`: the version's urgency, the
 * urgent notes on all versions, and then the version's other notes. Links start at the repository's root.
 */
export function releaseNotes(page: string, version: string): string {
  const heading = `Upgrading to ${version}`;
  const [urgency, ...others] = sectionOf(page, heading).split("\n\n");
  if (!urgency!.startsWith("**Urgency: "))
    throw new Error(`the section "${heading}" of docs/upgrade.md does not begin with "**Urgency: "`);
  const parts = [
    urgency,
    "## Urgent notes",
    sectionOf(page, "Urgent notes"),
    `## ${heading}`,
    "Follow [the upgrade procedure](#upgrade-a-cluster).",
    ...others,
  ];
  return `${parts.join("\n\n")}\n`.replaceAll(/(?<=\]\()(?![a-z]+:)[^)\s]+(?=\))/g, (link) =>
    posix.join("docs", link.startsWith("#") ? `upgrade.md${link}` : link),
  );
}

function sectionOf(page: string, heading: string): string {
  const section = page.split(/^## /m).find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`docs/upgrade.md has no section "${heading}"`);
  return section.slice(heading.length).trim();
}
