import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { listJobFolderFiles } from '../../../../node/jobs/run-folder/work-files.js';

let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'galaxy-work-'));
});

afterEach(() => rmSync(root, { recursive: true, force: true }));

describe('listJobFolderFiles', () => {
  it('lists files in order, with no notes if the list is complete', async () => {
    mkdirSync(join(root, 'b'));
    for (const path of ['c', 'a', 'b/1']) writeFileSync(join(root, path), '');
    expect(await listJobFolderFiles(root, { recurse: true, shown: 'it' })).toEqual({
      paths: ['a', 'b/1', 'c'],
      notes: [],
    });
    expect(await listJobFolderFiles(root, { recurse: false, shown: 'it' })).toEqual({ paths: ['a', 'c'], notes: [] });
  });

  it('stops at the entry limit and adds a note', async () => {
    for (const path of ['a', 'b', 'c']) writeFileSync(join(root, path), '');
    expect(await listJobFolderFiles(root, { recurse: true, shown: 'reads', entriesMax: 2 })).toEqual({
      paths: ['a', 'b'],
      notes: ['There are more than 2 files and folders in reads; the rest were skipped.'],
    });
  });

  it('skips folders that are nested too deeply and adds a note', async () => {
    mkdirSync(join(root, ...Array.from({ length: 40 }, () => 'd')), { recursive: true });
    writeFileSync(join(root, 'a'), '');
    expect(await listJobFolderFiles(root, { recurse: true, shown: 'reads' })).toEqual({
      paths: ['a'],
      notes: ['Folders nested more than 32 levels deep in reads were skipped.'],
    });
  });
});
