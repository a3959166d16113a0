/** Reads real SQLite and PostgreSQL databases, which must give the same values. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { eventually } from '../../../bin/demo/waits.js';
import type { GalaxyRow } from '../../../node/import/source/database.js';
import { openGalaxyDatabase } from '../../../node/import/source/open-database.js';
import { checkGalaxySchema, identifyGalaxySchema } from '../../../node/import/source/schema.js';
import {
  createGalaxyServerFixture,
  type GalaxyServerFixture,
  skipsPostgres,
} from '../../support/galaxy-server/fixture.js';

async function listPages(pages: AsyncIterable<GalaxyRow[]>): Promise<number[][]> {
  const ids = [];
  for await (const page of pages) ids.push(page.map(({ id }) => id));
  return ids;
}

for (const system of ['sqlite', 'postgres'] as const) {
  describe.skipIf(system === 'postgres' && skipsPostgres)(`Galaxy's database in ${system}`, () => {
    let galaxy: GalaxyServerFixture;
    beforeAll(async () => {
      galaxy = await createGalaxyServerFixture({ system, without: ['workflow_comment', 'api_keys.deleted'] });
    });
    afterAll(() => galaxy.close());

    it('gives flags, UTC times, large numbers and JSON in one form', async () => {
      const job = await galaxy.insert('job', {
        create_time: '2021-03-28 02:30:00.123456',
        update_time: '2021-03-28 02:30:00',
        imported: true,
        job_messages: [{ desc: 'Größe "1"' }],
        dependencies: '\\x5b315d',
        info: "it's 2021-03-28 \\ ?",
      });
      await galaxy.insert('job_metric_numeric', { job_id: job, metric_value: 1.25 });
      await galaxy.insert('dataset', { file_size: 999_999_999_999_999 });
      await galaxy.insert('quota', { bytes: 2 ** 50 });
      const database = await galaxy.open();
      expect(await database.select('job', { id: job })).toMatchObject([
        {
          create_time: Date.UTC(2021, 2, 28, 2, 30, 0, 123),
          update_time: Date.UTC(2021, 2, 28, 2, 30),
          imported: true,
          job_messages: '[{"desc":"Größe \\"1\\""}]',
          dependencies: '[1]',
          info: "it's 2021-03-28 \\ ?",
          exit_code: null,
        },
      ]);
      expect(await database.select('job_metric_numeric', {}, ['metric_value'])).toEqual([
        { id: 1, metric_value: 1.25 },
      ]);
      expect(await database.select('quota', { deleted: false }, ['bytes'])).toEqual([{ id: 1, bytes: 2 ** 50 }]);
      const totals = `SELECT count(*) AS count, sum(file_size) AS bytes, max(job.create_time) AS last, '?' AS mark
        FROM dataset, job WHERE job.id = ? AND imported = ?`;
      expect(await database.query(totals, [job, true])).toEqual([
        { count: 1, bytes: 999_999_999_999_999, last: Date.UTC(2021, 2, 28, 2, 30, 0, 123), mark: '?' },
      ]);
    });

    it('filters by lists of any length, and takes every value as data', async () => {
      const names = ["'); DROP TABLE role; --", 'a"b\\,{c}', 'NULL', ''];
      for (const name of [...names, null]) await galaxy.insert('role', { name });
      const database = await galaxy.open();
      const find = async (filter: Parameters<typeof database.select>[1]) =>
        (await database.select('role', filter)).map(({ id }) => id);
      expect(await find({ name: [...names, 'a\0'] })).toEqual([1, 2, 3, 4]);
      expect(await find({ name: null })).toEqual([5]);
      expect(await find({ id: Array.from({ length: 70_000 }, (_, at) => 70_002 - at) })).toEqual([3, 4, 5]);
      expect(await find({ id: [2, 1, 2 ** 40, Number.NaN, 1.5, '1 OR 1 = 1'] })).toEqual([1, 2]);
      expect(await find({ id: [] })).toEqual([]);
    });

    it('tolerates what an older release lacks, except in a filter', async () => {
      await galaxy.insert('api_keys', { key: 'k' });
      const database = await galaxy.open();
      expect([database.has('api_keys', 'key'), database.has('api_keys', 'deleted')]).toEqual([true, false]);
      expect(await database.select('workflow_comment', { workflow_id: 1 })).toEqual([]);
      expect(await database.select('api_keys', {}, ['key', 'deleted'])).toEqual([{ id: 1, key: 'k' }]);
      await expect(database.select('api_keys', { deleted: false })).rejects.toThrow('has no column deleted');
    });

    it('scans in pages, in the order of ids', async () => {
      for (const id of [7, 2, 5, 1, 3, 6, 4]) await galaxy.addHistory(id === 3 ? 2 : 1, { id });
      const database = await galaxy.open();
      expect(await listPages(database.scan('history', {}, 3))).toEqual([[1, 2, 3], [4, 5, 6], [7]]);
      expect(await listPages(database.scan('history', { user_id: 1 }, 4))).toEqual([
        [1, 2, 4, 5],
        [6, 7],
      ]);
      expect(await listPages(database.scan('history', { user_id: 1 }, 6))).toEqual([[1, 2, 4, 5, 6, 7]]);
      expect(await listPages(database.scan('history', { user_id: 9 }, 3))).toEqual([]);
    });

    it('shows one moment in a snapshot, while Galaxy goes on writing', async () => {
      const database = await galaxy.open();
      await database.snapshot(async () => {
        await database.snapshot(() => database.select('page', {}));
        await galaxy.insert('page');
        expect(await database.select('page', {})).toEqual([]);
      });
      expect(await (await galaxy.open()).select('page', {})).toHaveLength(1);
    });

    it('cannot write, and answers again after a failed query', async () => {
      await galaxy.insert('tag');
      const database = await galaxy.open();
      for (const sql of ['DELETE FROM tag', 'DELETE FROM tag RETURNING id'])
        await expect(database.query(sql)).rejects.toMatchObject({ code: 'galaxy-source/query-failed' });
      expect(await database.select('tag', {})).toHaveLength(1);
    });

    it('of an unknown revision is read only with consent, and never without its permissions', async () => {
      const check = async (acceptUnknownSchema: boolean) =>
        checkGalaxySchema(await galaxy.open(), { acceptUnknownSchema });
      await galaxy.execute(`INSERT INTO alembic_version VALUES ('0123456789ab'); ALTER TABLE dataset ADD embargo TEXT`);
      const difference = expect.stringMatching(
        /0123456789ab. Unknown, and not read: dataset.embargo. Missing, as in .*page.history_id/,
      );
      await expect(check(false)).rejects.toMatchObject({
        message: difference,
        mend: expect.stringContaining('--accept-unknown-schema'),
      });
      expect(await check(true)).toEqual({ name: 'unknown revision 0123456789ab', warnings: [difference] });
      await galaxy.execute(
        'ALTER TABLE dataset_permissions RENAME TO rights; ALTER TABLE history RENAME COLUMN purged TO erased',
      );
      await expect(check(true)).rejects.toThrow('Missing, and required: dataset_permissions, history.purged.');
      await galaxy.execute(`ALTER TABLE rights RENAME TO dataset_permissions; ALTER TABLE history RENAME COLUMN erased TO purged;
        DELETE FROM alembic_version WHERE version_num = '0123456789ab'`);
    });

    it('is recognised by either table of versions', async () => {
      expect((await identifyGalaxySchema(await galaxy.open())).name).toBe('24.2');
      await galaxy.execute(`DROP TABLE alembic_version; CREATE TABLE migrate_version (repository_id TEXT, version INTEGER);
        INSERT INTO migrate_version VALUES ('ToolShedInstall', 17), ('Galaxy', 179)`);
      expect((await identifyGalaxySchema(await galaxy.open())).name).toBe('21.09');
    });

    it('stops when the import is cancelled', async () => {
      const cancel = new AbortController();
      const database = await openGalaxyDatabase(galaxy.databaseUrl, { scratch: galaxy.root, signal: cancel.signal });
      cancel.abort(new Error('cancelled'));
      await expect(database.select('tag', {})).rejects.toThrow('cancelled');
      await database.close();
    });

    if (system === 'sqlite') return;

    it('tells rows that cannot be returned from a database that is lost', async () => {
      const database = await galaxy.open();
      await expect(database.query('SELECT 1 / 0 AS id')).rejects.toMatchObject({ code: 'galaxy-source/unreadable' });
      await expect(database.select('tag', {})).resolves.toBeInstanceOf(Array);
    });

    it('connects again after losing the connection, but never within a snapshot', async () => {
      const database = await galaxy.open();
      const disconnect = () =>
        galaxy.execute(`SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
          WHERE application_name = 'galaxy-node import'`);
      const interrupted = database.snapshot(() => disconnect().then(() => database.select('tag', {})));
      await expect(interrupted).rejects.toMatchObject({ code: 'galaxy-source/query-failed' });
      await database.select('tag', {});
      await disconnect();
      await expect(database.select('tag', {})).resolves.toBeInstanceOf(Array);
    });

    it('takes a password from the environment, and keeps it out of errors', async () => {
      const { host = '', dataFolder = '' } = galaxy.writer.postgres ?? {};
      await galaxy.execute(`CREATE USER reader PASSWORD 'right-hush'`);
      writeFileSync(join(dataFolder, 'pg_hba.conf'), 'local all reader scram-sha-256\nlocal all galaxy trust\n');
      await galaxy.execute('SELECT pg_reload_conf()');
      const connect = (PGPASSWORD: string) =>
        openGalaxyDatabase(`postgresql://reader@/postgres?host=${host}`, {
          scratch: '',
          environment: { PGPASSWORD },
        }).then(
          (database) => database.close().then(() => 'connected'),
          (error: Error) => error.message,
        );
      await eventually('a password is needed', 60_000, async () => (await connect('wrong-hush')) !== 'connected');
      expect(await connect('wrong-hush')).toMatch(/^(?!.*hush).*password authentication failed/);
      expect(await connect('right-hush')).toBe('connected');
    });
  });
}

describe('an SQLite database', () => {
  const create = async () => {
    const galaxy = await createGalaxyServerFixture();
    onTestFinished(() => galaxy.close());
    return galaxy;
  };

  it.each(['DELETE', 'WAL'])('in journal mode %s gives its last commit, and stays untouched', async (mode) => {
    const galaxy = await create();
    await galaxy.execute(`PRAGMA journal_mode = ${mode}; PRAGMA cache_size = 1`);
    await galaxy.insert('page', { title: 'committed' });
    // This transaction is too large for the cache, so part of it is in the files already.
    await galaxy.execute(`BEGIN EXCLUSIVE; UPDATE page SET title = 'not committed'`);
    await galaxy.insert('page', { title: 'x'.repeat(1_000_000) });
    const folder = join(galaxy.root, 'database');
    const readFiles = () =>
      readdirSync(folder)
        .filter((name) => name.startsWith('universe'))
        .map((name) => [name, readFileSync(join(folder, name), 'base64')]);
    const before = readFiles();
    const scratch = join(galaxy.root, 'scratch');
    const database = await openGalaxyDatabase(galaxy.databaseUrl, { scratch });
    expect(await database.select('page', {}, ['title'])).toEqual([{ id: 1, title: 'committed' }]);
    expect(readdirSync(scratch)).toEqual([]);
    await database.close();
    expect(readFiles()).toEqual(before);
  });

  it('survives text that is not UTF-8', async () => {
    const galaxy = await create();
    await galaxy.execute(`INSERT INTO page (id, title, create_time) VALUES (1, CAST(x'41ff42' AS TEXT), 'never')`);
    expect(await (await galaxy.open()).select('page', {}, ['title', 'create_time'])).toEqual([
      { id: 1, title: 'A\ufffdB', create_time: null },
    ]);
  });

  it('is not created if it is missing, and is rejected if it is another file', async () => {
    const galaxy = await create();
    for (const path of [join(galaxy.root, 'config/missing.sqlite'), galaxy.file]) {
      const opening = openGalaxyDatabase(`sqlite:///${path}`, { scratch: galaxy.root });
      await expect(opening).rejects.toMatchObject({ code: 'galaxy-source/unreachable' });
    }
    expect(readdirSync(join(galaxy.root, 'config'))).toEqual(['galaxy.yml']);
  });
});
