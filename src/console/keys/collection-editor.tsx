import type { ComponentChildren, JSX } from "preact";
import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { duration } from "../../health/figures.ts";
import { EDITABLE_BYTES_MAX, lineOf, parseLine, parseWords, previewOf, previewOfWords } from "../bytes.ts";
import { Failure, Loaded, type Row, Table } from "../controls.tsx";
import { count } from "../format.ts";
import { useAction } from "../use-action.ts";
import { useRequest } from "../use-request.ts";
import type { Collection, Element } from "./collections.ts";
import { parseTtl } from "./expiry.tsx";
import { usePages } from "./pages.tsx";
import { escapeLineBreaks, refuseLineBreaks } from "./pasting.ts";
import type { Store } from "./store.ts";

export function CollectionEditor(props: {
  readonly store: Store;
  readonly name: Uint8Array;
  readonly collection: Collection;
  readonly onWrite: () => void;
}): JSX.Element {
  const { store, name, collection } = props;
  const { columns, hasWords, inputs, noun } = collection;
  const { page, pager } = usePages(
    useCallback(
      (cursor: string | undefined) => collection.page(store, name, cursor),
      [store, name, collection],
    ),
  );
  const length = useRequest(
    useCallback(() => store.run<number>([collection.lengthCommand, name]), [store, name, collection]),
  );
  const [edited, setEdited] = useState<{ element: Element; cell: "value" | "ttl" } | undefined>(undefined);
  const form = useRef<HTMLFormElement>(null);
  const action = useAction();
  const onWrite = (): void => {
    setEdited(undefined);
    page.reload();
    length.reload();
    props.onWrite();
  };
  const add = async (): Promise<void> => {
    const typed = [...new FormData(form.current!).values()] as string[];
    await collection.add(store, name, hasWords ? parseWords(typed[0]!) : typed.map(parseLine));
    form.current?.reset();
    form.current?.querySelector("input")?.focus();
    onWrite();
  };
  const remove = async (element: Element): Promise<void> => {
    if (confirm(`Remove the ${noun[0]} ${previewOf(element[0]!)}?`))
      await collection.remove(store, name, element).then(onWrite);
  };
  const cancel = (): void => setEdited(undefined);
  const ttlCellOf = (element: Element): ComponentChildren => {
    const { ttlMs } = element;
    if (element !== edited?.element || edited.cell !== "ttl")
      return typeof ttlMs === "number" && duration(ttlMs);
    const expire = (ms: number | null): Promise<void> =>
      collection.expire!(store, name, element, ms).then(onWrite);
    return (
      <CellEditor
        label="New TTL"
        line=""
        placeholder="15m"
        onSave={(line) => action.run(() => expire(parseTtl(line)))}
        onCancel={cancel}
      >
        {ttlMs !== null && (
          <button type="button" class="small" onClick={() => action.run(() => expire(null))}>
            No TTL
          </button>
        )}
      </CellEditor>
    );
  };
  const hasTtls = page.value?.items[0]?.ttlMs !== undefined;
  const rowOf = (element: Element, index: number): Row => {
    const label = previewOf(element[0]!);
    const cells: (string | JSX.Element)[] = hasWords
      ? [label, previewOfWords(element.slice(1))]
      : element.map(previewOf);
    const value = element.at(-1)!;
    if (element === edited?.element && edited.cell === "value") {
      const save = (line: string): void =>
        action.run(async () => collection.update!(store, name, element, parseLine(line)).then(onWrite));
      cells[cells.length - 1] = (
        <CellEditor label="New value" line={lineOf(value)} onSave={save} onCancel={cancel} />
      );
    }
    const buttons = (
      <div class="row">
        {collection.update && value.length <= EDITABLE_BYTES_MAX && (
          <button
            type="button"
            class="small"
            aria-label={`Edit ${label}`}
            onClick={() => setEdited({ element, cell: "value" })}
          >
            Edit
          </button>
        )}
        {hasTtls && (
          <button
            type="button"
            class="small"
            aria-label={`TTL of ${label}`}
            onClick={() => setEdited({ element, cell: "ttl" })}
          >
            TTL
          </button>
        )}
        <button
          type="button"
          class="small"
          aria-label={`Remove ${label}`}
          onClick={() => action.run(() => remove(element))}
        >
          Remove
        </button>
      </div>
    );
    return { key: index, cells: [...cells, ...(hasTtls ? [ttlCellOf(element)] : []), buttons] };
  };
  const total =
    length.value === undefined ? "" : `${count(length.value)} ${noun[length.value === 1 ? 0 : 1]}`;
  const headings = [
    ...columns.map((column) => ({ name: column, class: "data" })),
    ...(hasTtls ? [{ name: "Expires in", class: "ttl" }] : []),
    { name: total, class: "buttons" },
  ];
  return (
    <>
      <form ref={form} class="row add" onSubmit={action.onSubmit(add)}>
        {inputs.map((input) => (
          <input
            key={input}
            name={input}
            class="data"
            aria-label={input}
            placeholder={input}
            autocomplete="off"
            spellcheck={false}
            onPaste={hasWords ? refuseLineBreaks : escapeLineBreaks}
          />
        ))}
        <button type="submit" class="primary" aria-busy={action.isRunning}>
          Add {noun[0]}
        </button>
      </form>
      <Failure error={action.error} />
      <Loaded request={page}>
        {({ items }) =>
          items.length > 0 && <Table class="elements" columns={headings} rows={items.map(rowOf)} />
        }
      </Loaded>
      {pager}
    </>
  );
}

function CellEditor(props: {
  readonly label: string;
  readonly line: string;
  readonly placeholder?: string;
  /** Further buttons. */
  readonly children?: ComponentChildren;
  readonly onSave: (line: string) => void;
  readonly onCancel: () => void;
}): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    const field = input.current!;
    field.select();
    return () => {
      if (document.activeElement === document.body || field.form?.contains(document.activeElement))
        opener?.focus();
    };
  }, []);
  const submit = (event: Event): void => {
    event.preventDefault();
    props.onSave(input.current!.value);
  };
  return (
    <form class="row" onSubmit={submit} onKeyDown={({ key }) => key === "Escape" && props.onCancel()}>
      <input
        ref={input}
        class="data"
        aria-label={props.label}
        placeholder={props.placeholder}
        spellcheck={false}
        defaultValue={props.line}
        onPaste={escapeLineBreaks}
      />
      <button type="submit" class="small primary">
        Save
      </button>
      {props.children}
      <button type="button" class="small" onClick={props.onCancel}>
        Cancel
      </button>
    </form>
  );
}
