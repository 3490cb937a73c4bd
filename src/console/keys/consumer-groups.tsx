import type { JSX } from "preact";
import { useCallback, useState } from "preact/hooks";
import { duration } from "../../health/figures.ts";
import { bytesOf, type JsonBytes, lineOf, previewOf } from "../bytes.ts";
import { Loaded, Table } from "../controls.tsx";
import { count } from "../format.ts";
import { useRequest } from "../use-request.ts";
import { PAGE_ITEMS } from "./search.ts";
import type { Store } from "./store.ts";

interface Props {
  readonly store: Store;
  readonly name: Uint8Array;
}

interface Group {
  readonly name: JsonBytes;
  readonly consumers: number;
  readonly pending: number;
  readonly "last-delivered-id": string;
  /** `null`: entries were deleted, so the node cannot tell. */
  readonly lag: number | null;
}

interface Consumer {
  readonly name: JsonBytes;
  readonly pending: number;
  readonly idle: number;
}

const CONSUMER_COLUMNS = [
  { name: "Consumer", class: "data" },
  { name: "Pending", class: "number" },
  { name: "Idle", class: "number" },
];

/** The consumer groups of a stream. They are read again when `version` changes. */
export function ConsumerGroups(props: Props & { readonly version: unknown }): JSX.Element {
  const { store, name, version } = props;
  const load = useCallback(() => store.run<Group[]>(["XINFO", "GROUPS", name]), [store, name, version]);
  return (
    <section class="groups" aria-label="Consumer groups">
      <h3>Consumer groups</h3>
      <Loaded request={useRequest(load)}>
        {(groups) => (
          <>
            {groups.length === 0 && <p class="muted">This stream has none.</p>}
            {groups.slice(0, PAGE_ITEMS).map((group) => (
              <GroupDetails key={lineOf(bytesOf(group.name))} {...props} group={group} />
            ))}
            <Omitted total={groups.length} />
          </>
        )}
      </Loaded>
    </section>
  );
}

function GroupDetails(props: Props & { readonly group: Group }): JSX.Element {
  const { name, consumers, pending, lag, "last-delivered-id": lastId } = props.group;
  const [isOpen, setOpen] = useState(false);
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary>
        <strong class="data">{previewOf(bytesOf(name))}</strong> {count(consumers)}{" "}
        {consumers === 1 ? "consumer" : "consumers"}, {count(pending)} pending, lag{" "}
        {lag === null ? "unknown" : count(lag)}
      </summary>
      <p class="muted">
        Last delivered: <span class="data">{lastId}</span>
      </p>
      {isOpen && consumers > 0 && <Consumers {...props} />}
    </details>
  );
}

function Consumers({ store, name, group }: Props & { readonly group: Group }): JSX.Element {
  const load = useCallback(
    () => store.run<Consumer[]>(["XINFO", "CONSUMERS", name, bytesOf(group.name)]),
    [store, name, group],
  );
  return (
    <Loaded request={useRequest(load)}>
      {(consumers) => (
        <>
          <Table
            class="dense"
            columns={CONSUMER_COLUMNS}
            rows={consumers.slice(0, PAGE_ITEMS).map((consumer, key) => ({
              key,
              cells: [previewOf(bytesOf(consumer.name)), count(consumer.pending), duration(consumer.idle)],
            }))}
          />
          <Omitted total={consumers.length} />
        </>
      )}
    </Loaded>
  );
}

function Omitted({ total }: { readonly total: number }): JSX.Element | null {
  if (total <= PAGE_ITEMS) return null;
  return (
    <p class="muted">{count(total - PAGE_ITEMS)} more are not shown. XINFO in the command box lists them.</p>
  );
}
