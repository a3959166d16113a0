/** Tests that accepted jobs survive a power cut that discards all unsynced writes. */
import { readFile } from 'node:fs/promises';
import { afterEach, expect, it } from 'vitest';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { PowerLossDb } from '../../../support/forgetful-db.js';
import { PowerLossDisk } from '../../../support/forgetful-disk.js';

let disk: PowerLossDisk | undefined;

afterEach(async () => {
  disk?.release();
  await removeJobFixtures();
});

it('an accepted upload, an accepted job and an outcome survive a power cut', async () => {
  const fixture = await JobManagerFixture.create();
  const db = new PowerLossDb();
  fixture.openDb = db.openDb;
  disk = await PowerLossDisk.watch(fixture.folder, ['store']);
  await fixture.open();
  const { job: ended } = await fixture.submit('ended');
  await fixture.fake.until(1);
  fixture.fake.finish(ended);
  await fixture.ended(ended);
  fixture.fake.slotCount = 0;
  const { job: waiting } = await fixture.submit('waiting');
  const item = { name: 'a', extension: 'txt', genomeBuild: '?', tags: [] };
  const flags = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
  const { job: upload } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
    history: JOB_HISTORY_ID,
    tool: 'upload1',
    items: [{ ...item, ...flags, source: { kind: 'text', text: 'the pasted text' } }],
  });
  await db.cut();
  await fixture.crash();
  disk.cut();
  fixture.executor = new FakeExecutor();
  await fixture.open();
  await fixture.fake.until(2);
  expect(fixture.fake.given.map(({ job }) => job)).toEqual([waiting, upload]);
  const work = fixture.fake.given[1]?.work;
  const source = work?.kind === 'fetch' ? work.items[0]?.source : undefined;
  expect(await readFile(source ?? '', 'utf8')).toBe('the pasted text');
  expect((await fixture.view()).get('job', ended)?.outcome?.state).toBe('ok');
});
