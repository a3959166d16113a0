import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { InputEncodingCache } from '../../../../node/jobs/handler/input-encoding.js';

it("the check of many small inputs lets the handler's other work run, such as a cancellation", async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'galaxy-encoding-'));
  const files = Array.from({ length: 300 }, (_, index) => join(folder.path, `${index}.txt`));
  for (const file of files) writeFileSync(file, 'sample\n');
  const cancelled = new AbortController();
  setImmediate(() => cancelled.abort(new Error('cancelled')));
  await expect(new InputEncodingCache().hasOtherEncoding(files, cancelled.signal)).rejects.toThrow('cancelled');
});
