import type { JSX } from "preact";
import { useCallback, useRef, useState } from "preact/hooks";
import { type ElementType, KEY_TYPE_ROWS } from "../../../protocol/key-types.ts";
import { bytes, duration } from "../../health/figures.ts";
import { EDITABLE_BYTES_MAX, editableLine, isSame, parseLine, parseWords, previewOf } from "../bytes.ts";
import { Empty, Failure, type Row, Table } from "../controls.tsx";
import { count } from "../format.ts";
import { useAction } from "../use-action.ts";
import { useRequest } from "../use-request.ts";
import { COLLECTIONS, type Collection, type Element } from "./collections.ts";
import { cellsOf } from "./element-cells.tsx";
import { ElementEditor } from "./element-editor.tsx";
import { ElementInputs } from "./element-inputs.tsx";
import { parseTtl } from "./expiry.tsx";
import { usePages } from "./pages.tsx";
import { matcherOf, type Source } from "./search.ts";
import type { Store } from "./store.ts";
import { confirmDiscard, useUnsaved } from "./unsaved.ts";

interface Props {
  readonly store: Store;
  readonly name: Uint8Array;
  readonly type: ElementType;
  readonly exists: boolean;
  readonly onWrite: () => void;
}

interface Edit {
  /** The element as it was shown when the editing began. */
  readonly element: Element;
  readonly part: "cells" | "ttl";
  readonly original: readonly string[];
  readonly lines: readonly string[];
}

export function CollectionEditor(props: Props): JSX.Element {
  const { store, name, type, exists } = props;
  const collection = COLLECTIONS[type];
  const { columns, inputs } = collection;
  const { lengthCommand, unit: noun } = KEY_TYPE_ROWS[type];
  const [search, setSearch] = useState("");
  const pages = usePages(
    useCallback(sourceOf(store, name, collection, search), [store, name, collection, search]),
    noun[1],
  );
  const length = useRequest(
    useCallback(() => store.run<number>([lengthCommand, name]), [store, name, lengthCommand]),
  );
  const [edit, setEdit] = useState<Edit | undefined>(undefined);
  const isEdited = edit?.lines.some((line, at) => line !== edit.original[at]) ?? false;
  useUnsaved(isEdited);
  const action = useAction(store);
  const onWrite = (): void => {
    pages.reload();
    length.reload();
    props.onWrite();
  };
  const mayDiscard = (): boolean => !isEdited || confirmDiscard();
  const begin = (element: Element, part: Edit["part"]): void => {
    if (!mayDiscard()) return;
    const lines = part === "ttl" ? [""] : element.slice(-inputs.length).map(editableLine);
    setEdit({ element, part, original: lines, lines });
  };
  const finish = (write: () => Promise<unknown>): void =>
    action.run(async () => {
      await write();
      setEdit((current) => (current?.element === edit?.element ? undefined : current));
      onWrite();
    });
  const editorOf = (open: Edit): JSX.Element => {
    const { element, part, lines } = open;
    const label = previewOf(element[0]!);
    const expire = (ms: number | null): Promise<void> => collection.expire!(store, name, element, ms);
    const save = async (): Promise<unknown> => {
      if (part === "ttl") return expire(parseTtl(lines[0]!));
      const cells = lines.map((line, at) => parseLine(line, open.original[at]!));
      return isEdited && collection.update!(store, name, element, cells);
    };
    return (
      <ElementEditor
        key={`${part} ${label}`}
        title={`${part === "ttl" ? "TTL of" : "Edit"} the ${noun[0]} ${label}`}
        labels={part === "ttl" ? ["New TTL"] : inputs.map((input) => `New ${input.toLowerCase()}`)}
        placeholder={part === "ttl" ? "15m" : undefined}
        lines={lines}
        original={open.original}
        isBusy={action.isRunning}
        onInput={(typed) => setEdit({ ...open, lines: typed })}
        onSave={() => finish(save)}
        onCancel={() => mayDiscard() && setEdit(undefined)}
      >
        {part === "ttl" && element.ttlMs !== null && (
          <button type="button" onClick={() => finish(() => expire(null))}>
            No TTL
          </button>
        )}
      </ElementEditor>
    );
  };
  const remove = async (element: Element): Promise<void> => {
    if (confirm(`Remove the ${noun[0]} ${previewOf(element[0]!)}?`))
      await collection.remove(store, name, element).then(onWrite);
  };
  const hasTtls = pages.items[0]?.ttlMs !== undefined;
  const showsTtls = pages.items.some(({ ttlMs }) => typeof ttlMs === "number");
  const rowOf = (element: Element, index: number): Row => {
    const { ttlMs } = element;
    const button = (text: string, label: string, onClick: () => void): JSX.Element => (
      <button type="button" class="small" aria-label={`${label} ${previewOf(element[0]!)}`} onClick={onClick}>
        {text}
      </button>
    );
    const editButton = element.every((cell) => cell.length <= EDITABLE_BYTES_MAX) ? (
      button("Edit", "Edit", () => begin(element, "cells"))
    ) : (
      <span class="muted" title={`The console edits up to ${bytes(EDITABLE_BYTES_MAX)}.`}>
        Too large to edit
      </span>
    );
    const buttons = (
      <div class="row" aria-current={(edit && isSame(edit.element[0]!, element[0]!)) || undefined}>
        {collection.update && editButton}
        {hasTtls && button("TTL", "TTL of", () => begin(element, "ttl"))}
        {button("Remove", "Remove", () => action.run(() => remove(element)))}
      </div>
    );
    const ttl = showsTtls ? [typeof ttlMs === "number" && duration(ttlMs)] : [];
    return { key: index, cells: [...cellsOf(collection, element), ...ttl, buttons] };
  };
  const total =
    length.value === undefined ? "" : `${count(length.value)} ${noun[length.value === 1 ? 0 : 1]}`;
  const headings = [
    ...columns.map((column) => ({ name: column, class: "data" })),
    ...(showsTtls ? [{ name: "Expires in", class: "ttl" }] : []),
    { name: total, class: "buttons" },
  ];
  return (
    <>
      <AddForm {...props} onWrite={onWrite} />
      {(exists || search !== "") && (
        <SearchForm
          plural={noun[1]}
          onSearch={(text) => (text === search ? pages.reload() : setSearch(text))}
        />
      )}
      <Failure error={action.error} />
      {edit && editorOf(edit)}
      {pages.items.length > 0 && <Table class="elements" columns={headings} rows={pages.items.map(rowOf)} />}
      {pages.isEmpty && exists && (
        <Empty>{search === "" ? `There are no ${noun[1]}.` : `No ${noun[0]} matches.`}</Empty>
      )}
      {pages.footer}
    </>
  );
}

function sourceOf(
  store: Store,
  key: Uint8Array,
  collection: Collection,
  search: string,
): Source<Element, string> {
  return async (cursor, count) => {
    const matches = matcherOf(parseLine(search));
    const { items, next } = await collection.read(store, key, cursor, count);
    const found =
      search === "" ? items : items.filter((it) => (collection.searched?.(it) ?? it).some(matches));
    return { items: (await collection.annotate?.(store, key, found)) ?? found, searched: items.length, next };
  };
}

function AddForm({ store, name, type, exists, onWrite }: Props): JSX.Element {
  const collection = COLLECTIONS[type];
  const { hasWords, inputs } = collection;
  const noun = KEY_TYPE_ROWS[type].unit;
  const blank = inputs.map(() => "");
  const [lines, setLines] = useState<readonly string[]>(blank);
  useUnsaved(lines.some((line) => line !== ""));
  const form = useRef<HTMLFormElement>(null);
  const action = useAction(store);
  const add = async (): Promise<void> => {
    if (lines[0] === "" && !hasWords) throw new Error(`type the ${noun[0]} first, or "" for an empty one`);
    await collection.add(
      store,
      name,
      hasWords ? parsePairs(lines[0]!) : lines.map((line) => parseLine(line)),
      exists,
    );
    setLines(blank);
    // The user may have gone on to another box during the write.
    if (form.current?.contains(document.activeElement)) form.current.querySelector("textarea")!.focus();
    onWrite();
  };
  return (
    <>
      <form ref={form} class="row add" onSubmit={action.onSubmit(add)}>
        <ElementInputs
          labels={inputs}
          lines={lines}
          hasWords={hasWords}
          isBusy={action.isRunning}
          onInput={setLines}
        />
        <button type="submit" class="primary" aria-busy={action.isRunning}>
          Add {noun[0]}
        </button>
      </form>
      <Failure error={action.error} />
    </>
  );
}

/** Parses the fields and values of a stream entry. Throws an error for the user. */
function parsePairs(line: string): Uint8Array[] {
  const words = parseWords(line);
  if (words.length === 0) throw new Error("type a field and its value first");
  if (words.length % 2 === 1) throw new Error(`the field ${previewOf(words.at(-1)!)} has no value`);
  return words;
}

function SearchForm(props: {
  readonly plural: string;
  readonly onSearch: (text: string) => void;
}): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  const submit = (event: Event): void => {
    event.preventDefault();
    props.onSearch(input.current!.value);
  };
  return (
    <form class="row" onSubmit={submit}>
      <input
        ref={input}
        type="search"
        class="data"
        aria-label={`Search the ${props.plural}`}
        placeholder="Text or pattern"
        autocapitalize="off"
        spellcheck={false}
        onInput={({ currentTarget }) => currentTarget.value === "" && props.onSearch("")}
      />
      <button type="submit">Search</button>
    </form>
  );
}
