import { chmodSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { NODE_MIGRATIONS } from '../../../../node/app/migrations.js';
import { DatasetFiles } from '../../../../node/data/datasets/dataset-files.js';
import { createToolContext } from '../../../../node/jobs/submit/tool-context.js';
import { DatasetValueReader } from '../../../../node/workflows/invocations/step-values.js';
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { FakeExecutor } from '../../../fixtures/node/jobs/fakes.js';
import { ANNA, HISTORY, nextId, removeWorlds, submission, World } from '../../../fixtures/node/jobs/world.js';

afterEach(removeWorlds);

it('an upload that is accepted during a merge survives a restart', async () => {
  const world = await World.create();
  world.fake.slotCount = 0;
  await world.open();
  const append = world.log.append.bind(world.log);
  vi.spyOn(world.log, 'append').mockImplementationOnce(async (...given) => {
    const appended = await append(...given);
    await world.jobs.across.adopt(ANNA);
    return appended;
  });
  const unchanged = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
  const item = { ...unchanged, name: 'a', extension: 'txt', genomeBuild: '?', tags: [] };
  const items = [{ ...item, source: { kind: 'text' as const, text: 'reads\n' } }];
  const { job } = await world.jobs.submitFetch(ANNA, { history: HISTORY, tool: 'upload1', items });
  await world.close();
  world.executor = new FakeExecutor();
  await world.open();
  const failure = world.ended(job).then(({ message }) => message);
  expect(await Promise.race([world.fake.until(1), failure])).toBeUndefined();
});

it('a data manager that was accepted for another node waits for its return there', async () => {
  const world = await (await World.create()).open();
  const [made] = await world.jobs.submit(ANNA, [{ ...submission(''), state: { __tables_of__: 'node-b' } }]);
  expect(world.jobs.local(made?.job ?? '')).toMatchObject({
    state: 'paused',
    reason: expect.stringContaining('another node'),
  });
});

it('an unfinished job with reference data keeps the node from going back to 0.2.0', async () => {
  const world = await (await World.create()).open();
  const obstacles = () => NODE_MIGRATIONS.find(({ to }) => to === 3)?.obstacles(world.store);
  const { job } = await world.submit('map');
  expect(await obstacles()).toEqual([]);
  const references = [{ table: 'all_fasta', key: 'hg38', digest: 'abc' }];
  await world.log.append(ANNA, () => [createDraftEntry('job.pinned', { id: job, references })]);
  expect(await obstacles()).toEqual([expect.stringContaining('1 unfinished job whose reference data')]);
});

function flipByte(path: string): void {
  const bytes = readFileSync(path);
  bytes[3] = 0x23;
  chmodSync(path, 0o644);
  writeFileSync(path, bytes);
  utimesSync(path, 1, 1);
}

async function damaged(size: number, damage: (path: string) => void, hasHolder = true) {
  const world = await World.create();
  const bytes = Buffer.alloc(size, 'ACGT');
  const put = () => world.blobs.put(Readable.from([bytes]));
  const bringBlob = async () => void (await put());
  if (hasHolder) world.deps = { bringBlob };
  await world.open();
  const [{ blob }, id] = [await put(), nextId()];
  const files = [{ role: 'primary' as const, path: '', blob, size }];
  const content = { state: 'ok' as const, extension: 'txt', files, size, peek: '', blurb: '', info: '', metadata: {} };
  const dataset = { id, history: HISTORY, hid: 1, uuid: '', createdAt: 1, name: 'reads', extension: 'txt', content };
  await world.log.append(ANNA, () => [createDraftEntry('dataset.created', dataset)]);
  damage(world.blobs.path(blob));
  return { world, id, blob, bytes, bringBlob };
}

describe.each([
  ['a small file with a wrong byte', 40_000, flipByte],
  ['a large file with a wrong byte', 17 * 2 ** 20, flipByte],
  ['a missing file', 40_000, rmSync],
])('%s', (_, size, damage) => {
  it('is fetched again before a job reads it', async () => {
    const { world, id, blob, bytes } = await damaged(size, damage);
    await world.submit('cat $in', { input: id });
    await world.fake.until(1);
    expect(readFileSync(world.blobs.path(blob)).equals(bytes)).toBe(true);
  });

  it('is replaced when the same bytes are uploaded or computed again', async () => {
    const { world, blob, bytes, bringBlob: put } = await damaged(size, damage, false);
    await Promise.all([put(), put()]);
    expect(readFileSync(world.blobs.path(blob)).equals(bytes)).toBe(true);
  });

  it('is fetched again for a download', async () => {
    const { world, blob, bytes, bringBlob } = await damaged(size, damage);
    const files = new DatasetFiles({ clock: systemClock, blobs: world.blobs, bringBlob });
    const read = await files.open({ id: blob, size }, { account: ANNA, name: 'reads', ms: 60_000 });
    expect((await buffer(read())).equals(bytes)).toBe(true);
  });
});

it('an input that the disk cannot read is fetched again', async () => {
  const { world, id } = await damaged(40_000, () => {});
  const read = vi.spyOn(world.blobs, 'read').mockImplementation(() => {
    throw Object.assign(new Error('i/o error'), { code: 'EIO' });
  });
  world.blobs.onAdded(() => read.mockRestore());
  const { job } = await world.submit('cat $in', { input: id });
  expect(await Promise.race([world.fake.until(1), world.ended(job)])).toBeUndefined();
});

it('a job whose damaged input has no other holder waits, says why, and runs when the file is back', async () => {
  const { world, id, bringBlob } = await damaged(40_000, flipByte, false);
  const { job } = await world.submit('cat $in', { input: id });
  expect(await world.until(() => world.jobs.local(job)?.notice)).toContain('no intact copy');
  expect(world.fake.given).toEqual([]);
  await bringBlob();
  await world.fake.until(1);
});

const contextOf = async (world: World) =>
  createToolContext(await world.view(), HISTORY, { blobs: world.blobs, tables: { table: () => undefined } });

it.each([flipByte, rmSync])(
  'a damaged file is fetched again for a parameter of a workflow step (%#)',
  async (damage) => {
    const { world, id, bringBlob } = await damaged(8, damage);
    expect(await new DatasetValueReader(await contextOf(world), world.blobs, bringBlob).read(id)).toBe('ACGTACGT');
  },
);

it('a missing file counts as being elsewhere when a submission looks at its lines', async () => {
  const { world, id } = await damaged(8, rmSync);
  expect((await contextOf(world)).lines?.(id)).toBeUndefined();
});

it.each(['is still damaged', 'was replaced meanwhile'])(
  'a job runs again if its input was damaged during the run and %s',
  async (state) => {
    const { world, id, blob, bytes, bringBlob } = await damaged(40_000, () => {});
    const { job } = await world.submit('cat $in', { input: id });
    await world.fake.until(1);
    flipByte(world.blobs.path(blob));
    if (state === 'was replaced meanwhile') await bringBlob();
    world.fake.finish(job);
    expect(await Promise.race([world.fake.until(2), world.ended(job)])).toBeUndefined();
    expect(readFileSync(world.blobs.path(blob)).equals(bytes)).toBe(true);
    world.fake.finish(job);
    expect(await world.ended(job)).toMatchObject({ attempt: 2 });
  },
);

it('a large input that changed without a new modification time is hashed after a long run', async () => {
  const { world, blob } = await damaged(17 * 2 ** 20, (path) => utimesSync(path, 1, 1));
  expect(await world.blobs.verify?.(blob, 'job')).toBe(true);
  flipByte(world.blobs.path(blob));
  expect(await world.blobs.wasDamaged?.([blob], 1000)).toBe(true);
});
