export interface FeedSizes {
  /** A page ends after the record, or the listed key, with which its body reaches this size. */
  readonly pageBytes: number;
  /** A page of this size ends even inside a record, so that it fits a frame with the longest value. */
  readonly cutBytes: number;
}

export const DEFAULT_FEED_SIZES: FeedSizes = { pageBytes: 256 * 1024, cutBytes: 4 * 1024 * 1024 };
