import { expect, it } from 'vitest';
import { decodeExportId, type ExportRequest, encodeExportId } from '../../../../../node/data/model-store/exports.js';

const ID = '0ae4091292800040';
const BOOLEANS = [true, false];

it('the name of an export says what was asked for, so any node can make it', () => {
  const wishes: ExportRequest[] = [{ of: 'collection', collection: ID }];
  for (const format of ['tar.gz', 'tar', 'zip'] as const) {
    for (const includeFiles of BOOLEANS) {
      for (const includeDeleted of BOOLEANS) {
        for (const includeHidden of BOOLEANS) {
          const options = { format, includeFiles, includeDeleted, includeHidden };
          wishes.push({ of: 'history', history: ID, ...options }, { of: 'invocation', invocation: ID, ...options });
          for (const kind of ['dataset', 'collection'] as const) wishes.push({ of: 'item', kind, id: ID, ...options });
        }
      }
    }
  }
  const plain = { includeFiles: false, includeDeleted: false, includeHidden: false };
  wishes.push({ of: 'invocation', invocation: ID, format: 'bco.json', ...plain });
  const names = wishes.map(encodeExportId);
  expect(new Set(names).size).toBe(wishes.length);
  expect(names.map(decodeExportId)).toEqual(wishes);
});

it('other names are none', () => {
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
