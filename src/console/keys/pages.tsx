import type { JSX } from "preact";
import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { Failure } from "../controls.tsx";
import { count } from "../format.ts";
import { useRetry } from "../use-retry.ts";
import { fillPage, type ItemPage, isComplete, type Source } from "./search.ts";

export interface Pages<Item> {
  /** The matches so far. */
  readonly items: readonly Item[];
  /** Whether the source was read from its beginning to its end without a match. */
  readonly isEmpty: boolean;
  readonly error: Error | undefined;
  /** The error or the progress of the search, and the buttons for other pages. */
  readonly footer: JSX.Element;
  readonly reload: () => void;
}

interface Reading<Item, Cursor> {
  /** Identifies the source and the page. */
  readonly read: unknown;
  readonly page: ItemPage<Item, Cursor>;
  readonly status: "running" | "stopped" | "done";
  readonly error?: Error;
}

/** Loads one page at a time, so the size of the document does not depend on the data. */
export function usePages<Item, Cursor>(source: Source<Item, Cursor>, plural: string): Pages<Item> {
  const [visited, setVisited] = useState<{ source?: unknown; cursors: readonly Cursor[] }>({ cursors: [] });
  const cursors = visited.source === source ? visited.cursors : [];
  const cursor = cursors.at(-1);
  const blank = { items: [], searched: 0, next: cursor };
  const [last, setLast] = useState<Reading<Item, Cursor> | undefined>(undefined);
  /** Identifies the running search, which ends when this changes. */
  const run = useRef(0);
  const read = useCallback(
    async (begun: ItemPage<Item, Cursor>, shown = begun, searchedMax = Number.POSITIVE_INFINITY) => {
      const id = ++run.current;
      const show = (changes: Partial<Reading<Item, Cursor>>): void =>
        setLast((state) => ({ ...state!, ...changes }));
      setLast({ read, page: shown, status: "running" });
      try {
        for await (const page of fillPage(source, begun)) {
          if (run.current !== id) return;
          if (isComplete(page)) return show({ page, status: "done" });
          if (page.searched >= searchedMax) return show({ page, status: "stopped" });
          // During a reload, the rows stay until the search has caught up with them.
          if (page.searched >= shown.searched) show({ page });
        }
      } catch (error) {
        if (run.current === id) show({ status: "stopped", error: error as Error });
      }
    },
    [source, cursor],
  );
  useEffect(() => {
    void read(blank);
    return () => void run.current++;
  }, [read]);
  const { page, status, error }: Reading<Item, Cursor> =
    last?.read === read ? last : { read, page: blank, status: "running" };
  const { items, searched, next } = page;
  const stop = (): void => {
    run.current++;
    setLast({ read, page, status: "stopped" });
  };
  // A write may end after the user has gone to another search or key. So `reload` only counts, and the effect
  // reads what is shown.
  const [reloads, setReloads] = useState(0);
  const reload = (): void => setReloads((before) => before + 1);
  useEffect(() => {
    // A write must not resume a search that the user has stopped.
    if (reloads > 0) void read(blank, page, status === "stopped" && !error ? searched : undefined);
  }, [reloads]);
  useRetry(error, reload);
  const resume = (): void => void read(page);
  const hasNext = next !== undefined && isComplete(page);
  const isUnfinished = searched > 0 && !isComplete(page);
  const footer = (
    <>
      <Failure error={error} />
      {status === "running" && searched === 0 && <p class="empty loading">Loading…</p>}
      {status === "done" && items.length === 0 && cursors.length > 0 && (
        <p class="empty">No more {plural}.</p>
      )}
      {isUnfinished && (
        <div class="row pager">
          <span class="muted">
            {status === "running" ? "Searching" : "Stopped"}: {count(items.length)} found in {count(searched)}{" "}
            {plural}
          </span>
          <button type="button" class="small" onClick={status === "running" ? stop : resume}>
            {status === "running" ? "Stop" : "Continue"}
          </button>
        </div>
      )}
      {(cursors.length > 0 || hasNext) && (
        <div class="row pager">
          <button
            type="button"
            class="small"
            aria-disabled={cursors.length === 0}
            onClick={() => setVisited({ source, cursors: cursors.slice(0, -1) })}
          >
            Previous
          </button>
          <span class="muted">Page {cursors.length + 1}</span>
          <button
            type="button"
            class="small"
            aria-disabled={!hasNext}
            onClick={() => hasNext && setVisited({ source, cursors: [...cursors, next] })}
          >
            Next
          </button>
        </div>
      )}
    </>
  );
  const isEmpty = status === "done" && items.length === 0 && cursors.length === 0;
  return { items, isEmpty, error, footer, reload };
}
