/** A further run skips unchanged accounts, and must notice every change all the same. No change here sets `update_time`. */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { openNodeCore } from '../../../../node/app/core.js';
import { createGalaxyImportCommands } from '../../../../node/app/import.js';
import { AccountInputRecorder, hasSameInputs } from '../../../../node/import/account-inputs.js';
import type { GalaxyImportContext } from '../../../../node/import/context.js';
import type { ImportRequest } from '../../../../node/import/request.js';
import { IMPORT_NAMESPACES } from '../../../../node/import/state.js';
import type { ImportSummary } from '../../../../node/import/summary.js';
import { AccountUnitWriter } from '../../../../node/import/units.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../../node/options.js';
import { NO_QUOTA_SOURCE } from '../../../../protocol/account/kinds/dataset.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { parseStoredJson } from '../../../../protocol/runtime/store/store.js';
import { initFolder } from '../../../../protocol/trust/init-folder.js';
import { temporaryFolder } from '../../../fixtures/coordinator/support.js';
import { fillSmallServer } from '../../../fixtures/node/import/small-server.js';
import {
  createGalaxyServerFixture,
  type DatabaseSystem,
  skipsPostgres,
} from '../../../support/galaxy-server/fixture.js';

/** A table that the import has never heard of, with a column of each type. */
const NOVELTY = 'user_id note ok:flag due_time config:json amount:decimal uuid';

async function openGalaxy(system: DatabaseSystem = 'sqlite') {
  const galaxy = await createGalaxyServerFixture({ system, tables: { novelty: NOVELTY } });
  onTestFinished(() => galaxy.close());
  const openContext = async (members = {}) =>
    ({ database: await galaxy.open(), settings: { idSecret: 'secret' }, ...members }) as GalaxyImportContext;
  return { galaxy, openContext };
}

async function openScene(system?: DatabaseSystem) {
  const { path, remove } = await temporaryFolder();
  onTestFinished(remove);
  const { galaxy } = await openGalaxy(system);
  const rows = await fillSmallServer(galaxy);
  const dataFolder = join(path, 'node');
  await initFolder('node', dataFolder, { name: 'node.yml', text: '' }, new Date(0));
  const defaults = Object.fromEntries(Object.entries(NODE_OPTIONS).map(([name, spec]) => [name, spec.default]));
  const passwordHashing = { memoryKiB: 8, iterations: 1, parallelism: 1 };
  const options = { ...(defaults as NodeOptions), dataFolder, 'storage.minFreeBytes': 0, passwordHashing };
  const runtime = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const core = await openNodeCore(options, DataFolder.open(dataFolder, 'node'), runtime);
  onTestFinished(() => core.lifecycle.stop());
  const { handlers } = createGalaxyImportCommands(core);
  const concluded = vi.spyOn(AccountUnitWriter.prototype, 'conclude');
  onTestFinished(() => void vi.restoreAllMocks());
  const viewOf = async (name: string) => core.log.view((await core.accounts.byLogin(name))?.account as string);
  return {
    ...{ galaxy, rows, core, viewOf },
    /** `read` counts the accounts that were not skipped. */
    async run(request: Partial<ImportRequest> = {}, { signal } = new AbortController()) {
      concluded.mockClear();
      const args = { file: galaxy.file, mode: 'import', ...request };
      const summary = (await handlers['import-galaxy'](args, () => {}, signal)) as ImportSummary;
      return { ...summary, read: concluded.mock.calls.length };
    },
    findHistory: async (name: string) => [...(await viewOf('ada')).list('history')].find((one) => one.name === name),
    findDataset: async (user: string, name: string) =>
      [...(await viewOf(user)).list('dataset')].find((one) => one.name === name),
  };
}

for (const system of ['sqlite', 'postgres'] as const) {
  describe.skipIf(system === 'postgres' && skipsPostgres)(`with ${system}`, () => {
    it('every change is noticed in any table that is read, in whatever way', async () => {
      const { galaxy, openContext } = await openGalaxy(system);
      const [own, other] = [
        await galaxy.insert('novelty', { user_id: 1 }),
        await galaxy.insert('novelty', { user_id: 2 }),
      ];
      await galaxy.insert('novelty', { user_id: 1 });
      const readers: ((context: GalaxyImportContext) => Promise<unknown>)[] = [
        ({ database }) => database.snapshot(() => database.select('novelty', { user_id: [1, 3] })),
        ({ database }) => database.query('SELECT n.* FROM novelty n WHERE user_id = ? ORDER BY id DESC', [1]),
        async ({ database }) => {
          // This fills the first page of inputs.
          for (let id = 0; id < 100; id++) await database.select('tag', { id });
          for await (const _page of database.scan('novelty', { user_id: 1 }, 1));
        },
      ];
      const check = async (change: () => Promise<unknown>, isSame: boolean) => {
        const before = await openContext();
        const recorded = [];
        for (const read of readers) {
          const recorder = new AccountInputRecorder(before);
          expect(await read(recorder.context)).toEqual(await read(before));
          recorded.push(recorder.finish() ?? expect.unreachable());
        }
        await change();
        const after = await openContext();
        for (const pages of recorded) expect(await hasSameInputs(after, pages)).toBe(isSame);
      };
      await check(() => galaxy.update('novelty', other, { note: 'unrelated' }), true);
      // PostgreSQL now stores the rows in another order.
      await check(() => galaxy.update('novelty', own, { user_id: 1 }), true);
      const values = { note: '', ok: true, due_time: 1, config: ['é'], amount: 0.5, uuid: null, user_id: 2 };
      for (const [column, value] of Object.entries(values))
        await check(() => galaxy.update('novelty', own, { [column]: value }), false);
      await check(() => galaxy.remove('novelty', { user_id: 1 }), false);
      await check(() => galaxy.insert('novelty', { user_id: 1 }), false);
      await check(() => galaxy.execute('DROP TABLE novelty'), false);
    });

    it('a run reads only the accounts that a withdrawal concerns, and repeats the report of the others', async () => {
      const { galaxy, rows, run, findHistory, findDataset } = await openScene(system);
      const copy = { history_id: rows.own, hid: 1, name: 'Copy', dataset_id: rows.figure.dataset };
      await galaxy.insert('history_dataset_association', copy);
      await galaxy.addDataset(rows.own, { content: null, purged: true, dataset: { purged: true, file_size: 9 } });
      const { amounts, findings } = await run();
      expect(findings).toHaveProperty('item-renumbered');
      galaxy.writeSettings({ message_box_content: 'We move on Monday.' });
      expect(await run()).toMatchObject({ read: 0, amounts, findings });

      await galaxy.remove('history_user_share_association', rows.share);
      expect([(await run()).read, (await findHistory('Draft'))?.sharedWith]).toEqual([1, {}]);
      await galaxy.update('history', rows.paper, { published: false });
      expect([(await run()).read, (await findHistory('Paper'))?.published]).toEqual([1, false]);
      // No row of Bob's changes.
      await galaxy.insert('dataset_permissions', {
        dataset_id: copy.dataset_id,
        action: 'access',
        role_id: rows.ada.role,
      });
      expect([(await run()).read, (await findDataset('bob', 'Copy'))?.content?.files]).toEqual([2, []]);
      expect(await run({ finish: true })).toMatchObject({ read: 0, isFinished: true });
    });
  });
}

it('notices a change in any member of the context that was used', async () => {
  const { openContext } = await openGalaxy();
  const members = { run: 1, labels: new Map([['a', 1]]), service: { find: async (row: unknown) => [row], unused: 1 } };
  const record = async (use: (context: typeof members) => unknown) => {
    const recorder = new AccountInputRecorder(await openContext(members));
    await use(recorder.context as unknown as typeof members);
    return recorder.finish();
  };
  const pages = (await record(({ labels, service }) => service.find(labels.get('a')))) ?? [];
  const isSame = async (changes: object) => hasSameInputs(await openContext({ ...members, ...changes }), pages);
  expect(await isSame({ run: 2, service: { ...members.service, unused: 2 } })).toBe(true);
  expect(await isSame({ labels: new Map([['a', 2]]) })).toBe(false);
  expect(await isSame({ service: { find: async () => [] } })).toBe(false);
  expect(await record(({ run }) => run)).toBeUndefined();
  expect(await record(({ service }) => service.find(new Set([1])))).toBeUndefined();
});

it('reads accounts again after a change of flags, settings, schema or recipients', async () => {
  const { galaxy, rows, run, findHistory } = await openScene();
  await run({ paths: [['/old', '/new']] });
  expect(await run()).toMatchObject({ read: 2, units: { skipped: 0, entries: 0 } });
  galaxy.writeSettings({ admin_users: rows.bob.email });
  expect((await run()).read).toBe(2);
  await galaxy.execute('CREATE TABLE cloudauthz (id INTEGER, user_id INTEGER); INSERT INTO cloudauthz VALUES (1, 1)');
  expect((await run()).findings).toHaveProperty('user-data-left-out');
  await galaxy.update('galaxy_user', rows.bob.id, { deleted: true, purged: true });
  expect([(await run()).read, (await findHistory('Draft'))?.sharedWith]).toEqual([1, {}]);
});

it('follows managers, libraries and quota sources, which are in no row of the user', async () => {
  const { galaxy, rows, run, findDataset } = await openScene();
  const file = { dataset_id: rows.figure.dataset };
  await galaxy.insert('history_dataset_association', { ...file, history_id: rows.own, hid: 2, name: 'Copy' });
  const role = await galaxy.insert('role', { name: 'Study', type: 'admin' });
  for (const { id } of [rows.ada, rows.bob])
    await galaxy.insert('user_role_association', { user_id: id, role_id: role });
  await galaxy.insert('dataset_permissions', { ...file, action: 'access', role_id: role });
  const right = await galaxy.insert('dataset_permissions', {
    ...file,
    action: 'manage permissions',
    role_id: rows.bob.role,
  });
  const importDataset = (name: string) => run().then(() => findDataset('bob', name));
  expect((await importDataset('Copy'))?.control).toBeUndefined();
  await galaxy.remove('dataset_permissions', right);
  expect((await importDataset('Copy'))?.control).toBeTruthy();
  galaxy.writeSettings({
    object_store_config: { type: 'disk', store_by: 'uuid', files_dir: galaxy.filePath, quota: { source: 'scratch' } },
  });
  expect((await importDataset('Reads'))?.quotaSource).toBe('scratch');
  await galaxy.insert('library_dataset_dataset_association', { dataset_id: rows.reads.dataset });
  expect((await importDataset('Reads'))?.quotaSource).toBe(NO_QUOTA_SOURCE);
  expect((await run()).read).toBe(0);
});

it('brings a file that has reappeared, and ends unfinished work in the last run', async () => {
  const { galaxy, rows, run, findDataset } = await openScene();
  const late = await galaxy.addDataset(rows.paper, { name: 'Late', content: null });
  await galaxy.addDataset(rows.own, { name: 'Running', dataset: { state: 'running' } });
  expect((await run()).isMatched).toBe(false);
  galaxy.writeDatasetFile(late.dataset, 'late\n');
  expect([(await run()).read, (await findDataset('ada', 'Late'))?.content?.size]).toEqual([1, 5]);
  expect(await run({ finish: true })).toMatchObject({ read: 1, isFinished: true });
  expect(JSON.stringify(await findDataset('bob', 'Running'))).toContain('Run or upload it again');
});

it('restores what an interrupted run withdrew, although the rows are again as they were', async () => {
  const { galaxy, rows, core, run, findHistory } = await openScene();
  await run();
  await galaxy.update('history', rows.paper, { published: false });
  const interruption = new AbortController();
  core.log.onApplied(() => interruption.abort(new Error('interrupted')));
  await expect(run({}, interruption)).rejects.toThrow('interrupted');
  expect((await findHistory('Paper'))?.published).toBe(false);
  await galaxy.update('history', rows.paper, { published: true });
  expect([(await run()).read, (await findHistory('Paper'))?.published]).toEqual([1, true]);
});

it('converts all rows of an import that version 0.4.0 began, and leaves nothing behind', async () => {
  const { galaxy, rows, core, run, findHistory } = await openScene();
  const { amounts } = await run();
  const ns = IMPORT_NAMESPACES.units;
  // That version has other digests, and a comparison in place of the checkpoint.
  for await (const [key, value] of core.store.iterate(ns)) {
    if (key.split('/').length === 2)
      await core.store.commit([
        { ns, key, delete: true },
        { ns, key: `${key}/comparison`, value: '{}' },
      ]);
    else
      await core.store.commit([{ ns, key, value: JSON.stringify({ ...parseStoredJson<object>(value), digest: '2' }) }]);
  }
  await galaxy.remove('history_user_share_association', rows.share);
  expect(await run()).toMatchObject({ read: 2, isMatched: true, amounts, units: { skipped: 0 } });
  expect((await findHistory('Draft'))?.sharedWith).toEqual({});
  expect(await run({ finish: true })).toMatchObject({ read: 0, isFinished: true });
  for await (const [key] of core.store.iterate(ns)) expect.unreachable(key);
});
