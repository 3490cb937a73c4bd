import type { JSX } from "preact";
import { useCallback, useEffect, useState } from "preact/hooks";
import { KEY_TYPES } from "../../../protocol/key-types.ts";
import { globMatches, globPrefix } from "../../lib/glob.ts";
import { hasCode } from "../api.ts";
import { lineOf, parseLine, previewOf } from "../bytes.ts";
import { Empty } from "../controls.tsx";
import type { Place } from "../location.ts";
import { usePages } from "./pages.tsx";
import { hasWildcards } from "./search.ts";
import type { ListedKey, Store } from "./store.ts";

export function KeyList(props: {
  readonly store: Store;
  /** The search, which is a `prefix` or a `pattern` and may have a `type`, and the selected `key`. */
  readonly parameters: Place["parameters"];
  /** The list is read again when this number changes. */
  readonly writes: number;
  /** Returns the link to this view with other parameters. */
  readonly open: (changes: Place["parameters"]) => string;
}): JSX.Element {
  const { store, writes, open } = props;
  const { prefix = "", pattern, type = "", key: selected } = props.parameters;
  const text = pattern ?? prefix;
  const [typed, setTyped] = useState(text);
  useEffect(() => setTyped(text), [text]);
  const source = useCallback(
    async (after: Uint8Array | undefined, count: number) => {
      const glob = pattern === undefined ? undefined : parseLine(pattern);
      const matches = (listed: ListedKey): boolean =>
        (type === "" || listed.type === type) && (glob === undefined || globMatches(glob, listed.key));
      return store.list(glob ? globPrefix(glob) : parseLine(prefix), after, count, matches);
    },
    [store, prefix, pattern, type],
  );
  const { items, isEmpty, error, footer, reload } = usePages(source, "keys");
  useEffect(() => {
    if (writes > 0) reload();
  }, [writes]);
  const search = (newType: string): void => {
    const newText = {
      prefix: undefined,
      pattern: undefined,
      [hasWildcards(typed) ? "pattern" : "prefix"]: typed,
    };
    if (typed === text && newType === type) reload();
    else location.assign(open({ ...(typed !== text && newText), type: newType }));
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    search(type);
  };
  const subject = type === "" ? "No key" : `No key of the type ${type}`;
  return (
    <section class="card key-list" aria-label="Keys">
      <search>
        <form class="row" onSubmit={submit}>
          <input
            type="text"
            class="data"
            aria-label="Prefix, pattern or key"
            placeholder="Prefix, pattern (user:*:cart) or key"
            autocapitalize="off"
            spellcheck={false}
            value={typed}
            onInput={({ currentTarget }) => setTyped(currentTarget.value)}
          />
          <select
            aria-label="Type"
            value={type}
            onChange={({ currentTarget }) => search(currentTarget.value)}
          >
            <option value="">All types</option>
            {KEY_TYPES.map((option) => (
              <option key={option}>{option}</option>
            ))}
          </select>
          <button type="submit">Search</button>
          <button
            type="button"
            title="Open the key with this name, or create it"
            disabled={typed === ""}
            onClick={() => location.assign(open({ key: typed }))}
          >
            Open or create
          </button>
        </form>
      </search>
      {isEmpty && (
        <Empty>
          {pattern !== undefined ? (
            <>
              {subject} matches this pattern.{" "}
              <a href={open({ prefix: pattern, pattern: undefined })}>Search for it as a prefix</a>
            </>
          ) : prefix !== "" ? (
            `${subject} has this prefix.`
          ) : type !== "" ? (
            `${subject} exists in this keyspace.`
          ) : (
            "This keyspace is empty. Type a name to create a key."
          )}
        </Empty>
      )}
      {items.length > 0 && (
        <ul onKeyDown={moveFocus}>
          {items.map((listed, index) => {
            const name = lineOf(listed.key);
            return (
              <li key={name}>
                <a
                  href={open({ key: name })}
                  aria-current={name === selected ? "true" : undefined}
                  tabIndex={index === 0 ? 0 : -1}
                >
                  <span class="data">{previewOf(listed.key)}</span>
                  <span class={`type ${listed.type}`}>{listed.type}</span>
                </a>
              </li>
            );
          })}
        </ul>
      )}
      {footer}
      {hasCode(error, "DENIED") && (
        <p class="muted">
          If the user is limited to certain keys, type their prefix, or a pattern that begins with it. If it
          is limited to other keyspaces, choose one of those.
        </p>
      )}
      {hasCode(error, "UNAVAILABLE", "TIMEOUT") && <p class="muted">Stale reads work without a majority.</p>}
    </section>
  );
}

/** The list is one tab stop. The arrow keys move within it. */
function moveFocus(event: KeyboardEvent): void {
  const item = (event.target as Element).closest("li");
  if (event.key !== "ArrowDown" && event.key !== "ArrowUp") return;
  event.preventDefault();
  (event.key === "ArrowDown" ? item?.nextElementSibling : item?.previousElementSibling)
    ?.querySelector("a")
    ?.focus();
}
