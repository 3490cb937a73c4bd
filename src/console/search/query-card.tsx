import "./search.css";
import type { JSX } from "preact";
import { useCallback, useEffect, useState } from "preact/hooks";
import { bytesOf, type JsonBytes, lineOf, parseLine, previewOf, previewOfWords } from "../bytes.ts";
import { Card, Loaded, Table } from "../controls.tsx";
import { count } from "../format.ts";
import type { Store } from "../keys/store.ts";
import { linkTo, type Place } from "../location.ts";
import { useRequest } from "../use-request.ts";

/** The reply to FT.SEARCH. A map is a list of pairs if one of its keys is not text. */
interface Results {
  readonly total_results: number;
  readonly results: readonly {
    readonly id: JsonBytes;
    readonly extra_attributes: Record<string, JsonBytes> | [JsonBytes, JsonBytes][];
  }[];
}

const PAGE_DOCUMENTS = 20;
const PREVIEW_FIELDS = 16;
const COLUMNS = [
  { name: "Key", class: "data wide" },
  { name: "Document", class: "data grow" },
];

/** Runs the query of the URL, and shows one page of its documents. `index` is a line of `lineOf`. */
export function QueryCard(props: {
  readonly store: Store;
  readonly index: string;
  readonly parameters: Place["parameters"];
}): JSX.Element {
  const { store, index, parameters } = props;
  const { keyspace, query = "*" } = parameters;
  const offset = Number(parameters.offset) || 0;
  const [typed, setTyped] = useState(query);
  useEffect(() => setTyped(query), [query]);
  const request = useRequest(
    useCallback(
      async () =>
        await store.run<Results>([
          "FT.SEARCH",
          parseLine(index),
          query,
          "LIMIT",
          offset,
          PAGE_DOCUMENTS,
          "DIALECT",
          2,
        ]),
      [store, index, query, offset],
    ),
  );
  const submit = (event: Event): void => {
    event.preventDefault();
    if ((typed || "*") === query && offset === 0) request.reload();
    else location.assign(linkTo("search", { keyspace, index, query: typed }));
  };
  const pageAt = (start: number): string =>
    linkTo("search", { ...parameters, offset: `${Math.max(0, start)}` });
  return (
    <Card title="Query" aside={index} class="query">
      <form class="row" onSubmit={submit}>
        <input
          class="data"
          aria-label="Query"
          placeholder="A query, such as roses @year:[1990 +inf]"
          autocapitalize="off"
          spellcheck={false}
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
        <button type="submit">Search</button>
      </form>
      <Loaded request={request}>
        {({ total_results: total, results }) => (
          <>
            <p class="row">
              {count(total)} {total === 1 ? "match" : "matches"}
              {results.length > 0 &&
                results.length < total &&
                `, showing ${count(offset + 1)} to ${count(offset + results.length)}`}
              {offset > 0 && <a href={pageAt(offset - PAGE_DOCUMENTS)}>Previous</a>}
              {offset + PAGE_DOCUMENTS < total && <a href={pageAt(offset + PAGE_DOCUMENTS)}>Next</a>}
            </p>
            {results.length > 0 && (
              <Table
                columns={COLUMNS}
                rows={results.map(({ id, extra_attributes: fields }, key) => ({
                  key,
                  cells: [
                    <a key="key" href={linkTo("keys", { keyspace, key: lineOf(bytesOf(id)) })}>
                      {previewOf(bytesOf(id))}
                    </a>,
                    previewOfFields(Array.isArray(fields) ? fields : Object.entries(fields)),
                  ],
                }))}
              />
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

/** A value that is not text, such as a vector, shows only its size. */
function previewOfFields(fields: readonly (readonly [JsonBytes, JsonBytes])[]): string {
  const quoted = (word: JsonBytes): string => previewOfWords([bytesOf(word)]);
  const shown = fields.slice(0, PREVIEW_FIELDS).map(([name, value]) => {
    const preview = typeof value === "string" ? quoted(value) : `(${count(bytesOf(value).length)} bytes)`;
    return `${quoted(name)}: ${preview}`;
  });
  return `${shown.join(", ")}${fields.length > PREVIEW_FIELDS ? ", …" : ""}`;
}
