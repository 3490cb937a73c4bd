/** How text is shown. `tables`: it goes to a terminal. */
export interface Look {
  readonly tables: boolean;
  readonly colors: boolean;
  /** The size of the terminal now; text fits its width. */
  readonly columns?: number | undefined;
  readonly rows?: number | undefined;
}
