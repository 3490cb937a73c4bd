import type { JSX } from "preact";
import { useCallback, useEffect, useMemo } from "preact/hooks";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import { bytes, percent } from "../../health/figures.ts";
import type { Api } from "../api.ts";
import { bytesOf, type JsonBytes, lineOf, previewOf } from "../bytes.ts";
import { Badge, Card, Empty, Loaded, Table } from "../controls.tsx";
import { count } from "../format.ts";
import { Store } from "../keys/store.ts";
import { linkTo, type Place } from "../location.ts";
import { useRequest } from "../use-request.ts";
import { QueryCard } from "./query-card.tsx";

/** The parts of FT.INFO that the view shows. */
interface IndexInfo {
  readonly index_name: JsonBytes;
  readonly attributes: readonly { readonly attribute: JsonBytes; readonly type: string }[];
  readonly num_docs: number;
  readonly total_index_memory_sz_mb: number;
  readonly missing_index_memory_sz_mb: number;
  readonly hash_indexing_failures: number;
  readonly indexing: number;
  readonly percent_indexed: number;
}

const MIB = 1024 * 1024;
const BUILD_POLL_MS = 1000;
const COLUMNS = [
  { name: "Index", class: "data wide" },
  { name: "Fields", class: "data grow wide" },
  { name: "Documents", class: "number" },
  { name: "Memory", class: "number" },
  { name: "State" },
];

/** The search indexes of one keyspace, and a query. The node lists only those that the user may search. */
export function SearchView(props: {
  readonly api: Api;
  readonly parameters: Place["parameters"];
}): JSX.Element {
  const { api, parameters } = props;
  const { keyspace = DEFAULT_KEYSPACE, index } = parameters;
  const store = useMemo(() => new Store(api, keyspace, undefined, false), [api, keyspace]);
  const keyspaces = useRequest(
    useCallback(
      () => api.json<{ keyspaces: Keyspace[] }>("v1/keyspaces", { query: { consistency: "stale" } }),
      [api],
    ),
  );
  const indexes = useRequest(useCallback(() => readIndexes(store), [store]));
  // FT.INFO asks every Raft group, so the view polls only during a build.
  useEffect(() => {
    const isBuilding = indexes.value?.some(({ indexing }) => indexing > 0);
    const timer = isBuilding ? setTimeout(indexes.reload, BUILD_POLL_MS) : undefined;
    return () => clearTimeout(timer);
  }, [indexes.value, indexes.reload]);
  return (
    <>
      <div class="row toolbar">
        <label class="row">
          Keyspace
          <select
            value={keyspace}
            onChange={({ currentTarget }) =>
              location.assign(linkTo("search", { keyspace: currentTarget.value }))
            }
          >
            {keyspaces.value?.keyspaces
              .filter(({ quorum }) => quorum === undefined)
              .map(({ name }) => (
                <option key={name}>{name}</option>
              ))}
          </select>
        </label>
        <button type="button" onClick={indexes.reload}>
          Refresh
        </button>
      </div>
      <Card title="Indexes">
        <Loaded request={indexes}>
          {(all) =>
            all.length === 0 ? (
              <Empty>This keyspace has no index that the user may search. FT.CREATE creates one.</Empty>
            ) : (
              <Table
                columns={COLUMNS}
                rows={all.map((info, key) => ({ key, cells: cellsOf(info, parameters.keyspace) }))}
              />
            )
          }
        </Loaded>
      </Card>
      {index !== undefined && <QueryCard store={store} index={index} parameters={parameters} />}
    </>
  );
}

async function readIndexes(store: Store): Promise<IndexInfo[]> {
  const indexes: IndexInfo[] = [];
  for (const name of await store.run<JsonBytes[]>(["FT._LIST"]))
    indexes.push(await store.run(["FT.INFO", bytesOf(name)]));
  return indexes;
}

function cellsOf(info: IndexInfo, keyspace: string | undefined): readonly (JSX.Element | string)[] {
  const name = bytesOf(info.index_name);
  const { indexing, hash_indexing_failures: failures, missing_index_memory_sz_mb: missingMib } = info;
  return [
    <a key="name" href={linkTo("search", { keyspace, index: lineOf(name) })}>
      {previewOf(name)}
    </a>,
    info.attributes.map(({ attribute, type }) => `${previewOf(bytesOf(attribute))} ${type}`).join(", "),
    count(info.num_docs),
    bytes(info.total_index_memory_sz_mb * MIB),
    <span key="state" class="row">
      <Badge tone={indexing > 0 ? "accent" : "ok"}>
        {indexing > 0 ? `building, ${percent(info.percent_indexed)}` : "ready"}
      </Badge>
      {failures > 0 && <Badge tone="warning">{count(failures)} not indexed</Badge>}
      {missingMib > 0 && <Badge tone="warning">lacks {bytes(missingMib * MIB)} of memory</Badge>}
    </span>,
  ];
}
