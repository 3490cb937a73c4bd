import { bytesOfName } from "../../../lib/bytes.ts";
import { definitionOf } from "../../../search/definition.ts";
import { bytesOfHit } from "../../../search/hits.ts";
import { tagFieldOf } from "../../../search/tasks.ts";
import type { CommandContext } from "../context.ts";
import { searchGroups, streamAll } from "./fan-out.ts";
import { findSearched } from "./index-lookup.ts";

const TAG_US = 0.2;

/** FT.TAGVALS. Each segment of each group reports its own tags, so they arrive several times. */
export function tagValues(
  context: CommandContext,
  [name, field]: readonly string[],
  position: number,
): Promise<void> {
  return searchGroups(
    context,
    findSearched.bind(undefined, context, name!),
    async ({ index, open, memory }) => {
      tagFieldOf(field!, definitionOf(index));
      const tags = new Set<string>();
      await streamAll(open("tags", [field!]), async ({ rows }) => {
        for (const row of rows) if (tags.size < tags.add(row.key).size) memory.add(bytesOfHit(row));
      });
      const writer = context.begin(position);
      writer.setHeader(tags.size);
      for (const tag of [...tags].sort()) {
        writer.bulk(bytesOfName(tag));
        context.server.time.charge(TAG_US);
      }
      context.end(position);
    },
  );
}
