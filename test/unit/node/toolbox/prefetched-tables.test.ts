import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { appendMissingTableRows } from '../../../../node/toolbox/data-tables/data-table-row.js';
import { PrefetchedTables } from '../../../../node/toolbox/data-tables/prefetched-tables.js';
import { removeDataTableRow } from '../../../../node/toolbox/data-tables/table-fields.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';

const CONFIG = '/share/config/tables.xml';
const table = (name: string) =>
  `<table name="${name}"><columns>value</columns><file path="tool-data/${name}.loc"/></table>`;

/** Returns tables on a file system that exists only here, and on which reading a file in `held` waits for its promise. */
function openTables() {
  const texts = new Map([
    [CONFIG, `<tables>${table('genomes')}${table('slow')}</tables>`],
    ['/share/tool-data/genomes.loc', 'hg38\n'],
    ['/share/tool-data/slow.loc', 'old\n'],
  ]);
  const held = new Map<string, Promise<void>>();
  const hold = (path: string) => {
    let release = () => {};
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    held.set(path, released);
    return release;
  };
  const files = {
    stat: async (path: string) => {
      if (!texts.has(path)) throw Object.assign(new Error('missing'), { code: 'ENOENT' });
      return { mtimeMs: 0, ino: 1, size: texts.get(path)?.length ?? 0 };
    },
    readFile: async (path: string) => {
      await held.get(path);
      return Buffer.from(texts.get(path) ?? '');
    },
  };
  const clock = new ManualClock();
  const place = { folder: '/nonexistent/tool-data', adopted: [CONFIG] };
  const tables = new PrefetchedTables({ clock, logger: silentLogger, files }, place, '/nonexistent');
  const rows = (name: string) => tables.table(name)?.rows.flat();
  return { texts, hold, held, clock, tables, rows };
}

const settle = () => new Promise((resolve) => setImmediate(resolve));

it('has the rows of outside files after its start, and a new table after a refresh', async () => {
  const { texts, tables, rows } = openTables();
  await tables.start();
  expect([rows('genomes'), rows('slow')]).toEqual([['hg38'], ['old']]);
  texts.set(CONFIG, `<tables>${table('added')}</tables>`).set('/share/tool-data/added.loc', 'a\n');
  await tables.refresh();
  expect([rows('genomes'), rows('added')]).toEqual([undefined, ['a']]);
});

it('serves the old rows while a changed file is slow, and lets requests wait for it only briefly', async () => {
  const { texts, hold, clock, tables, rows } = openTables();
  await tables.start();
  texts.set('/share/tool-data/slow.loc', 'newer\n');
  const release = hold('/share/tool-data/slow.loc');
  const first = tables.refresh();
  clock.advance(1000);
  await Promise.all([first, tables.refresh()]);
  expect(rows('slow')).toEqual(['old']);
  release();
  await settle();
  expect(rows('slow')).toEqual(['newer']);
});

it('starts without a file that does not respond, and adds its rows later', async () => {
  const { hold, clock, tables, rows } = openTables();
  const release = hold('/share/tool-data/slow.loc');
  const started = tables.start();
  await settle();
  clock.advance(30_000);
  await started;
  expect([rows('genomes'), rows('slow')]).toEqual([['hg38'], []]);
  expect(JSON.stringify(tables.problems())).toContain('still waiting');
  release();
  await settle();
  expect(rows('slow')).toEqual(['old']);
});

it('is not current for a job until every file has been read', async () => {
  const { hold, clock, tables, rows } = openTables();
  const release = hold('/share/tool-data/slow.loc');
  const first = tables.untilCurrent();
  await settle();
  clock.advance(30_000);
  expect(await first).toBe(false);
  release();
  expect([await tables.untilCurrent(), rows('slow')]).toEqual([true, ['old']]);
});

it('is current for a job whose tables are all in the data folder, while another file does not respond', async () => {
  const { hold, clock, tables } = openTables();
  hold('/share/tool-data/slow.loc');
  const slow = tables.untilCurrent(['slow']);
  await settle();
  clock.advance(30_000);
  expect([await slow, await tables.untilCurrent(['all_fasta'])]).toEqual([false, true]);
});

it('gives a job the rows that changed while the node was idle', async () => {
  const { texts, clock, tables, rows } = openTables();
  await tables.start();
  texts.set('/share/tool-data/slow.loc', 'newer\n');
  clock.advance(3_600_000);
  expect([await tables.untilCurrent(), rows('slow')]).toEqual([true, ['newer']]);
});

it('keeps the rows of a file that cannot be read for a moment', async () => {
  const { texts, held, tables, rows } = openTables();
  await tables.start();
  texts.set('/share/tool-data/slow.loc', 'newer\n');
  const failure = Promise.reject(Object.assign(new Error('no server'), { code: 'EIO' }));
  failure.catch(() => {});
  held.set('/share/tool-data/slow.loc', failure);
  await tables.refresh();
  expect(rows('slow')).toEqual(['old']);
});

it("shows the node's own changes of an outside file at once", async () => {
  const share = mkdtempSync(join(tmpdir(), 'galaxy-tables-'));
  onTestFinished(() => rmSync(share, { recursive: true }));
  const config = join(share, 'tables.xml');
  writeFileSync(config, `<tables>${table('genomes').replace('tool-data', share)}</tables>`);
  const place = { folder: '/nonexistent/tool-data', configurations: [config] };
  const files = { stat: async (path: string) => statSync(path), readFile: async (path: string) => readFileSync(path) };
  const tables = new PrefetchedTables({ clock: new ManualClock(), logger: silentLogger, files }, place, '/nonexistent');
  await tables.start();
  // This check finds the file missing, and ends after the change.
  const check = tables.refresh();
  appendMissingTableRows(tables, 'genomes', [['hg38'], ['mm10']]);
  await check;
  expect(tables.table('genomes')?.rows).toEqual([['hg38'], ['mm10']]);
  removeDataTableRow(tables, 'genomes', ['hg38']);
  expect(tables.table('genomes')?.rows).toEqual([['mm10']]);
});
