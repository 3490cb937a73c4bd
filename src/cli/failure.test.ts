import { expect, test } from "bun:test";
import { testJob } from "../../test/support/test-job.ts";
import { openStore } from "../backup/store/open-store.ts";
import { failureJson, failureText } from "./failure.ts";

test.each(["redis://app:hunter2@host", "s3://id:hunter2@bucket", "s3://id:hunter2/b+c@bucket/prefix"])(
  "the error about a backup at %s hides the password",
  async (location) => {
    const error = await Promise.try(() => openStore(location, {}, testJob())).catch(
      (thrown: unknown) => thrown,
    );
    for (const text of [failureText(error), JSON.stringify(failureJson(error))]) {
      expect(text).toContain("://(redacted)@");
      expect(text).not.toContain("hunter2");
    }
  },
);
