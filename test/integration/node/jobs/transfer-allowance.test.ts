/** Downloads beside computations and uploads, on a node whose executor runs nothing. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import { SlotCountingExecutor } from '../../../fixtures/node/jobs/fakes.js';
import {
  ANNA_ACCOUNT_ID as ANNA,
  BERT_ACCOUNT_ID as BERT,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { buildUpload, fromText, fromUrl } from '../../../fixtures/node/jobs/uploads.js';

let fixture: JobManagerFixture;

beforeEach(async () => {
  fixture = await JobManagerFixture.create();
  fixture.executor = new SlotCountingExecutor(2);
  fixture.options = { transfers: { transfersMax: 3, transfersPerAccountMax: 2 }, coresPerJob: 2, coresMax: 2 };
  await fixture.open();
});
afterEach(removeJobFixtures);

const download = async (account: string) =>
  (await fixture.jobs.submitFetch(account, buildUpload(fromUrl('https://example.org/a')))).job;
const paste = async (account: string) => (await fixture.jobs.submitFetch(account, buildUpload(fromText('a')))).job;
const untilRunning = (...jobs: string[]) => Promise.all(jobs.map((job) => fixture.untilState(job, 'running')));

it('limits downloads for each account and for the node, and says which limit is reached', async () => {
  const [first, second, third] = [await download(ANNA), await download(ANNA), await download(ANNA)];
  const [other, last] = [await download(BERT), await download(BERT)];
  await untilRunning(first, second, other);
  expect([fixture.jobs.local(third), fixture.jobs.local(last)].map((one) => one?.reason)).toEqual([
    'waiting to download; each user may run 2 downloads at a time',
    'waiting to download; this node runs 3 downloads at a time',
  ]);
  expect(fixture.jobs.prospect(third)?.waitMs).toBeUndefined();
  expect(fixture.jobs.counts()).toEqual({ queued: 0, running: 0, slots: 2 });
  expect(fixture.jobs.countSlotless().transfers).toEqual({ running: 3, queued: 2, limit: 3 });
  fixture.fake.finish(other);
  await untilRunning(last);
  fixture.fake.finish(first);
  await untilRunning(third);
});

it('leaves all slots to a computation, and a place to pasted text, while downloads run', async () => {
  await untilRunning(await download(ANNA), await download(ANNA), await download(BERT));
  const { job } = await fixture.submit('a', { account: BERT });
  await untilRunning(job, await paste(BERT));
  expect(fixture.fake.given.map(({ slots }) => slots)).toEqual([0, 0, 0, 2, 0]);
});

it('keeps a free slot from a backlog of uploads while a job waits for several', async () => {
  const uploads: string[] = [];
  for (let count = 0; count < 12; count++) uploads.push(await paste(ANNA));
  await untilRunning(...uploads.slice(0, 4));
  const { job } = await fixture.submit('a', { account: BERT });
  for (const upload of uploads.slice(0, 4)) {
    fixture.fake.finish(upload);
    await fixture.ended(upload);
  }
  for (const { spec } of fixture.fake.runs.filter((run) => run.spec.job !== job && run.spec.slots !== 0))
    fixture.fake.finish(spec.job);
  await untilRunning(job);
  expect(fixture.jobs.local(uploads.at(-1) ?? '')?.state).toBe('queued');
});

it('shares the allowance with transfers outside the queue, which go first', async () => {
  const { transfers } = fixture.jobs.jobSide.keeper.dispatcher;
  const [first, second, third] = [await download(ANNA), await download(ANNA), await download(ANNA)];
  await untilRunning(first, second);
  const [started, work, reasons] = [Promise.withResolvers<void>(), Promise.withResolvers<void>(), [] as string[]];
  const begin = () => {
    started.resolve();
    return work.promise;
  };
  const direct = transfers.run(ANNA, new AbortController().signal, begin, (why) => reasons.push(why));
  expect(reasons).toEqual(['each user may run 2 downloads at a time']);
  fixture.fake.finish(first);
  await started.promise;
  expect(fixture.jobs.countSlotless().transfers).toMatchObject({ running: 2, queued: 1 });
  work.resolve();
  await direct;
  await untilRunning(third);
});

it('does not count a paused job as queued', async () => {
  const { job: first, output } = await fixture.submit('false');
  const { job: second } = await fixture.submit('cat $in', { input: output });
  await untilRunning(first);
  expect(fixture.jobs.counts().queued).toBe(1);
  const failed = {
    name: 'out',
    state: 'error' as const,
    extension: 'txt',
    peek: '',
    blurb: '',
    metadata: {},
    info: '',
  };
  fixture.fake.finish(first, { state: 'error', exitCode: 1, outputs: [failed] });
  await fixture.untilState(second, 'paused');
  expect([fixture.jobs.counts().queued, fixture.jobs.countSlotless().paused]).toEqual([0, 1]);
  await fixture.jobs.cancel(ANNA, second);
  expect([fixture.jobs.counts().queued, fixture.jobs.countSlotless().paused]).toEqual([0, 0]);
});
