import { expect, it } from 'vitest';
import {
  ARCHIVE_PREFETCH_BYTES_MAX,
  ARCHIVE_PREFETCH_FILES_MAX,
  createArchivePrefetcher,
} from '../../../../node/data/datasets/fetch-ahead.js';
import type { ToolParameterDataLookup } from '../../../../node/toolbox/tool.js';
import { WorkflowStepDatasetValueReader } from '../../../../node/workflows/invocations/step-values.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';

it.each([
  [1, ARCHIVE_PREFETCH_FILES_MAX],
  [ARCHIVE_PREFETCH_BYTES_MAX / 4, 4],
])('files of %i bytes are fetched %i ahead of the reader, despite failures, until it aborts', async (size, lead) => {
  const files = Array.from({ length: 2000 }, (_, index) => ({ blob: String(index), size }));
  const reader = new AbortController();
  let fetches = 0;
  const fetch = () => Promise.reject(new Error(`fetch ${++fetches} failed`));
  const reach = createArchivePrefetcher({ missing: (file) => file, fetch }, files, reader.signal);
  const fetchesAt = async (index: number) => {
    reach(index);
    await yieldToEventLoop();
    return fetches;
  };
  expect([await fetchesAt(0), await fetchesAt(1)]).toEqual([lead, lead + 1]);
  reader.abort();
  expect(await fetchesAt(2)).toBe(lead + 1);
});

it('the values of a mapped step are fetched together with the first one', async () => {
  const ids = ['a', 'b', 'c'];
  const stored = new Set<string>();
  const context = {
    dataset: (blob: string) => ({ record: {}, content: { files: [{ role: 'primary', blob, size: 1 }] } }),
  };
  const blobs = {
    has: (blob: string) => stored.has(blob),
    async *read(blob: string) {
      yield Buffer.from(blob);
    },
  };
  const values = new WorkflowStepDatasetValueReader(
    context as unknown as ToolParameterDataLookup,
    blobs,
    async (blob) => void stored.add(blob),
    async () => new Map(),
  );
  values.expect(ids.map((id) => ({ inputs: new Map([['text', [{ kind: 'dataset', id }]]]), isSkipped: false })));
  expect(await values.read('a')).toBe('a');
  expect([...stored]).toEqual(ids);
});
