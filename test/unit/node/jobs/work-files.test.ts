import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { listRunFiles } from '../../../../node/jobs/outputs/work-files.js';

let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'galaxy-work-'));
});

afterEach(() => rmSync(root, { recursive: true, force: true }));

describe('the files of a folder', () => {
  it('are listed in order, and nothing is said when the list is whole', async () => {
    mkdirSync(join(root, 'b'));
    for (const path of ['c', 'a', 'b/1']) writeFileSync(join(root, path), '');
    expect(await listRunFiles(root, { recurse: true, shown: 'it' })).toEqual({ paths: ['a', 'b/1', 'c'], notes: [] });
    expect(await listRunFiles(root, { recurse: false, shown: 'it' })).toEqual({ paths: ['a', 'c'], notes: [] });
  });

  it('that are too many are listed as far as is possible, which is told', async () => {
    for (const path of ['a', 'b', 'c']) writeFileSync(join(root, path), '');
    expect(await listRunFiles(root, { recurse: true, shown: 'reads', entriesMax: 2 })).toEqual({
      paths: ['a', 'b'],
      notes: ['More than 2 names are in reads; the rest was not looked at.'],
    });
  });

  it('that are too deep are left out, which is told', async () => {
    mkdirSync(join(root, ...Array.from({ length: 40 }, () => 'd')), { recursive: true });
    writeFileSync(join(root, 'a'), '');
    expect(await listRunFiles(root, { recurse: true, shown: 'reads' })).toEqual({
      paths: ['a'],
      notes: ['Folders in reads are more than 32 deep; what is deeper was not looked at.'],
    });
  });
});
