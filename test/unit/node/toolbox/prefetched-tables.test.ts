import { expect, it } from 'vitest';
import { PrefetchedTables } from '../../../../node/toolbox/data-tables/prefetched-tables.js';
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
  return { texts, hold, clock, tables, rows };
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
