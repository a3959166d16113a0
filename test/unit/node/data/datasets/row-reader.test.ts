import { expect, it } from 'vitest';
import type { OpenedDatasetContent } from '../../../../../node/data/datasets/dataset-reader.js';
import { DatasetRowReader } from '../../../../../node/data/datasets/row-reader.js';

it('empty rows count towards the response size limit', async () => {
  const bytes = Buffer.alloc(600_000, '\n');
  const open = {
    facts: { record: { name: 'empty' } },
    file: { blob: 'some' },
    size: bytes.length,
    stream: async function* () {
      yield bytes;
    },
  } as unknown as OpenedDatasetContent;
  const rows = (limit: number | undefined) =>
    new DatasetRowReader().read(open, { offset: 0, limit, comment: '', blankLines: true });
  expect(await rows(3)).toEqual(['', '', '']);
  await expect(rows(undefined)).rejects.toMatchObject({ code: 'rows/too-many' });
});
