import { expect, it } from 'vitest';
import {
  type ArchiveExportRequest,
  decodeExportId,
  encodeExportId,
} from '../../../../../node/data/model-store/exports.js';

const ID = '0ae4091292800040';
const BOOLEANS = [true, false];

it('an export id encodes the whole request, so any node can produce the export', () => {
  const requests: ArchiveExportRequest[] = [{ of: 'collection', collection: ID }];
  for (const format of ['tar.gz', 'tar', 'zip'] as const) {
    for (const includeFiles of BOOLEANS) {
      for (const includeDeleted of BOOLEANS) {
        for (const includeHidden of BOOLEANS) {
          const options = { format, includeFiles, includeDeleted, includeHidden };
          requests.push({ of: 'history', history: ID, ...options }, { of: 'invocation', invocation: ID, ...options });
          for (const kind of ['dataset', 'collection'] as const)
            requests.push({ of: 'item', kind, id: ID, ...options });
        }
      }
    }
  }
  const plain = { includeFiles: false, includeDeleted: false, includeHidden: false };
  requests.push({ of: 'invocation', invocation: ID, format: 'bco.json', ...plain });
  const names = requests.map(encodeExportId);
  expect(new Set(names).size).toBe(requests.length);
  expect(names.map(decodeExportId)).toEqual(requests);
});

it('rejects malformed export ids', () => {
  const good = encodeExportId({ of: 'collection', collection: ID });
  const wrong = [
    '',
    'x',
    ID,
    `${good}0`,
    good.replace('-8000-', '-8100-'),
    good.replace('-8000-', '-0300-'),
    good.replace('-8000-', '-8001-'),
  ];
  for (const name of wrong)
    expect(() => decodeExportId(name), name).toThrow(expect.objectContaining({ code: 'histories/no-export' }));
});
