import { chmodSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { DatasetContentReader } from '../../../../node/data/datasets/dataset-files.js';
import { createToolParameterDataLookup } from '../../../../node/jobs/submit/tool-context.js';
import { WorkflowStepDatasetValueReader } from '../../../../node/workflows/invocations/step-values.js';
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import {
  ANNA_ACCOUNT_ID,
  buildShellSubmission,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';

afterEach(removeJobFixtures);

it('an upload that is accepted during a merge survives a restart', async () => {
  const fixture = await JobManagerFixture.create();
  fixture.fake.slotCount = 0;
  await fixture.open();
  const append = fixture.log.append.bind(fixture.log);
  vi.spyOn(fixture.log, 'append').mockImplementationOnce(async (...args) => {
    const appended = await append(...args);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID);
    return appended;
  });
  const unchanged = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
  const item = { ...unchanged, name: 'a', extension: 'txt', genomeBuild: '?', tags: [] };
  const items = [{ ...item, source: { kind: 'text' as const, text: 'reads\n' } }];
  const { job } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, { history: JOB_HISTORY_ID, tool: 'upload1', items });
  await fixture.close();
  fixture.executor = new FakeExecutor();
  await fixture.open();
  const failure = fixture.ended(job).then(({ message }) => message);
  expect(await Promise.race([fixture.fake.until(1), failure])).toBeUndefined();
});

it("a data manager job for another node's tables is paused", async () => {
  const fixture = await (await JobManagerFixture.create()).open();
  const [submitted] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, [
    { ...buildShellSubmission(''), state: { __tables_of__: 'node-b' } },
  ]);
  expect(fixture.jobs.local(submitted?.job ?? '')).toMatchObject({
    state: 'paused',
    reason: expect.stringContaining('another node'),
  });
});

it.each(['hda', 'hdca'])('an unpaired %s is refused while older nodes could run the job', async (src) => {
  const fixture = await (await JobManagerFixture.create()).open();
  const state = { reads: { src, id: nextId(), is_unpaired: true } };
  await expect(fixture.jobs.submit(ANNA_ACCOUNT_ID, [{ ...buildShellSubmission(''), state }])).rejects.toMatchObject({
    code: 'release/needs-gate',
  });
  expect([...(await fixture.view()).list('job')]).toEqual([]);
});

function flipByte(path: string): void {
  const bytes = readFileSync(path);
  bytes[3] = 0x23;
  chmodSync(path, 0o644);
  writeFileSync(path, bytes);
  utimesSync(path, 1, 1);
}

async function createDamagedInput(size: number, damage: (path: string) => void, hasHolder = true) {
  const fixture = await JobManagerFixture.create();
  const bytes = Buffer.alloc(size, 'ACGT');
  const put = () => fixture.blobs.put(Readable.from([bytes]));
  const bringBlob = async () => void (await put());
  if (hasHolder) fixture.deps = { bringBlob };
  await fixture.open();
  const [{ blob }, id] = [await put(), nextId()];
  const files = [{ role: 'primary' as const, path: '', blob, size }];
  const content = { state: 'ok' as const, extension: 'txt', files, size, peek: '', blurb: '', info: '', metadata: {} };
  const dataset = {
    id,
    history: JOB_HISTORY_ID,
    hid: 1,
    uuid: '',
    createdAt: 1,
    name: 'reads',
    extension: 'txt',
    content,
  };
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [createDraftEntry('dataset.created', dataset)]);
  damage(fixture.blobs.path(blob));
  return { fixture, id, blob, bytes, bringBlob };
}

describe.each([
  ['a small file with a wrong byte', 40_000, flipByte],
  ['a large file with a wrong byte', 17 * 2 ** 20, flipByte],
  ['a missing file', 40_000, rmSync],
])('%s', (_, size, damage) => {
  it('is fetched again before a job reads it', async () => {
    const { fixture, id, blob, bytes } = await createDamagedInput(size, damage);
    await fixture.submit('cat $in', { input: id });
    await fixture.fake.until(1);
    expect(readFileSync(fixture.blobs.path(blob)).equals(bytes)).toBe(true);
  });

  it('is replaced when the same content is uploaded or computed again', async () => {
    const { fixture, blob, bytes, bringBlob: put } = await createDamagedInput(size, damage, false);
    await Promise.all([put(), put()]);
    expect(readFileSync(fixture.blobs.path(blob)).equals(bytes)).toBe(true);
  });

  it('is fetched again for a download', async () => {
    const { fixture, blob, bytes, bringBlob } = await createDamagedInput(size, damage);
    const files = new DatasetContentReader({ clock: systemClock, blobs: fixture.blobs, bringBlob });
    const read = await files.open({ id: blob, size }, { account: ANNA_ACCOUNT_ID, name: 'reads', ms: 60_000 });
    expect((await buffer(read())).equals(bytes)).toBe(true);
  });
});

it('an input that the disk cannot read is fetched again', async () => {
  const { fixture, id } = await createDamagedInput(40_000, () => {});
  const read = vi.spyOn(fixture.blobs, 'read').mockImplementation(() => {
    throw Object.assign(new Error('i/o error'), { code: 'EIO' });
  });
  fixture.blobs.onAdded(() => read.mockRestore());
  const { job } = await fixture.submit('cat $in', { input: id });
  expect(await Promise.race([fixture.fake.until(1), fixture.ended(job)])).toBeUndefined();
});

it('a job whose damaged input has no other holder waits with a notice, and runs once the file is restored', async () => {
  const { fixture, id, bringBlob } = await createDamagedInput(40_000, flipByte, false);
  const { job } = await fixture.submit('cat $in', { input: id });
  expect(await fixture.until(() => fixture.jobs.local(job)?.notice)).toContain('no intact copy');
  expect(fixture.fake.given).toEqual([]);
  await bringBlob();
  await fixture.fake.until(1);
});

const createContext = async (fixture: JobManagerFixture) =>
  createToolParameterDataLookup(await fixture.view(), JOB_HISTORY_ID, {
    blobs: fixture.blobs,
    tables: { table: () => undefined },
  });

it.each([flipByte, rmSync])(
  'a damaged file is fetched again for a parameter of a workflow step (%#)',
  async (damage) => {
    const { fixture, id, bringBlob } = await createDamagedInput(8, damage);
    expect(
      await new WorkflowStepDatasetValueReader(
        await createContext(fixture),
        fixture.blobs,
        bringBlob,
        async () => new Map(),
      ).read(id),
    ).toBe('ACGTACGT');
  },
);

it('a missing file is treated as remote when a submission reads its lines', async () => {
  const { fixture, id } = await createDamagedInput(8, rmSync);
  expect((await createContext(fixture)).lines?.(id)).toBeUndefined();
});

it.each(['is still damaged', 'was replaced meanwhile'])(
  'a job runs again if its input was damaged during the run and %s',
  async (state) => {
    const { fixture, id, blob, bytes, bringBlob } = await createDamagedInput(40_000, () => {});
    const { job } = await fixture.submit('cat $in', { input: id });
    await fixture.fake.until(1);
    flipByte(fixture.blobs.path(blob));
    if (state === 'was replaced meanwhile') await bringBlob();
    fixture.fake.finish(job);
    expect(await Promise.race([fixture.fake.until(2), fixture.ended(job)])).toBeUndefined();
    expect(readFileSync(fixture.blobs.path(blob)).equals(bytes)).toBe(true);
    fixture.fake.finish(job);
    expect(await fixture.ended(job)).toMatchObject({ attempt: 2 });
  },
);

it('a large input that changed without a new modification time is hashed after a long run', async () => {
  const { fixture, blob } = await createDamagedInput(17 * 2 ** 20, (path) => utimesSync(path, 1, 1));
  expect(await fixture.blobs.verify?.(blob, 'job')).toBe(true);
  flipByte(fixture.blobs.path(blob));
  expect(await fixture.blobs.wasDamaged?.([blob], 1000)).toBe(true);
});
