/** What was accepted of jobs is there when the power was cut, with nothing but what was synced. */
import { readFile } from 'node:fs/promises';
import { afterEach, expect, it } from 'vitest';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import { ANNA, HISTORY, removeWorlds, World } from '../../../fixtures/node/jobs/world.js';
import { ForgetfulDb } from '../../../support/forgetful-db.js';
import { ForgetfulDisk } from '../../../support/forgetful-disk.js';

let disk: ForgetfulDisk | undefined;

afterEach(async () => {
  disk?.release();
  await removeWorlds();
});

it('an accepted upload and an accepted job are run, and an outcome stays, when the power was cut', async () => {
  const world = await World.create();
  const db = new ForgetfulDb();
  world.openDb = db.openDb;
  disk = await ForgetfulDisk.watch(world.folder, ['store']);
  await world.open();
  const { job: ended } = await world.submit('ended');
  await world.fake.until(1);
  world.fake.finish(ended);
  await world.ended(ended);
  world.fake.slotCount = 0;
  const { job: waiting } = await world.submit('waiting');
  const item = { name: 'a', extension: 'txt', genomeBuild: '?', tags: [] };
  const flags = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
  const { job: upload } = await world.jobs.submitFetch(ANNA, {
    history: HISTORY,
    tool: 'upload1',
    items: [{ ...item, ...flags, source: { kind: 'text', text: 'the pasted text' } }],
  });
  await db.cut();
  await world.crash();
  disk.cut();
  world.executor = new FakeExecutor();
  await world.open();
  await world.fake.until(2);
  expect(world.fake.given.map(({ job }) => job)).toEqual([waiting, upload]);
  const work = world.fake.given[1]?.work;
  const source = work?.kind === 'fetch' ? work.items[0]?.source : undefined;
  expect(await readFile(source ?? '', 'utf8')).toBe('the pasted text');
  expect((await world.view()).get('job', ended)?.outcome?.state).toBe('ok');
});
