/** A job needs results whose files no node has: those of a dead home, or purged intermediates. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  deriveRepeatId,
  describeRepeat,
  getContentById,
  getSubmittedJob,
  listRepeats,
} from '../../../../../node/data/provenance/recomputed.js';
import { deriveDatasetUuid } from '../../../../../node/formats/uuid.js';
import { getDeclaredRunOutputs } from '../../../../../node/jobs/dispatch/prepared-run.js';
import { differsInSubstance } from '../../../../../node/jobs/dispatch/recompute/conflicts.js';
import { RECOMPUTE_AFTER_MS_MIN } from '../../../../../node/jobs/dispatch/recompute/recomputer.js';
import { isRepeatable } from '../../../../../node/jobs/dispatch/recompute/sources.js';
import {
  REPEAT_CHECK_INTERVAL_MS,
  REPEAT_HINDERED_MS_MAX,
} from '../../../../../node/jobs/dispatch/recompute/supervisor.js';
import type { JobSubmission } from '../../../../../node/jobs/job.js';
import type { JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import type { Tool } from '../../../../../node/toolbox/tool.js';
import { MissingOutputWatcher } from '../../../../../node/workflows/intermediates/missing-outputs.js';
import { createDraftEntry, type DatasetContent, type JobOutcome } from '../../../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../../../protocol/account/entry.js';
import type { JobRecord } from '../../../../../protocol/account/records.js';
import { hashSmallBlob } from '../../../../../protocol/blobs/manifest.js';
import { DAY_MS } from '../../../../../protocol/deletion/decision.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import {
  ANNA_ACCOUNT_ID,
  buildShellSubmission,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { RECOMPUTE_TASK, TaskFaults } from '../../../../sim/task-faults.js';

afterEach(removeJobFixtures);

const RUN = '00000000000000c1';
const DIGEST = 'a'.repeat(27);
const FINGERPRINT = { data: DIGEST, programs: DIGEST, command: DIGEST };
const DIGESTS = { tool: DIGEST, inputs: DIGEST, fingerprint: FINGERPRINT };
const DESCRIPTION = { state: 'ok', extension: 'txt', peek: '', blurb: '', info: '', metadata: {} } as const;
const INTERMEDIATE = { intermediates: { run: RUN, except: [] } };
const KEPT = { intermediates: { run: RUN, except: ['out'] } };

function buildContent(text: string): DatasetContent {
  const { blob, size } = hashSmallBlob(Buffer.from(text));
  return { ...DESCRIPTION, size, files: [{ role: 'primary', path: '', blob, size }] };
}

function buildOutcome(id: string, texts: Record<string, string>, commandLine = ''): JobOutcome {
  const outputs = Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, buildContent(text)]));
  const run = { id, epoch: 1, attempt: 1, executor: 'dead', startedAt: null, endedAt: 2, exitCode: 0 };
  return { ...run, state: 'ok', commandLine, stdout: '', stderr: '', digests: DIGESTS, outputs };
}

async function setUp() {
  const fixture = await JobManagerFixture.create();
  const faults = new TaskFaults();
  let skippedMs = 0;
  const shortened = new Map([
    [RECOMPUTE_AFTER_MS_MIN, 0],
    [REPEAT_CHECK_INTERVAL_MS, 50],
  ]);
  const after: typeof systemClock.after = (ms, run) => systemClock.after(shortened.get(ms) ?? ms, run);
  fixture.deps = {
    clock: { ...systemClock, after, monotonic: () => systemClock.monotonic() + skippedMs },
    logger: { ...silentLogger, tasks: faults.createMonitor() },
    describeJob: async (_view, job) => `step "${job.params.script}"`,
  };
  const tool = { ...fixture.toolbox.tool('sh'), name: 'sh', description: '', inputs: [] } as Tool;
  vi.spyOn(fixture.toolbox, 'tool').mockImplementation((id) => (id === 'sh' ? tool : undefined));
  vi.spyOn(fixture.toolbox, 'prepare').mockReturnValue({
    script: '',
    configFiles: [],
    environment: {},
    failureRules: [],
  });
  fixture.fake.slotCount = 0;
  await fixture.open();
  const append = (...drafts: DraftLogEntry[]) => fixture.log.append(ANNA_ACCOUNT_ID, () => drafts);
  const submit = async (script: string, inputs: string[], more: Partial<JobSubmission> = {}, names = ['out']) => {
    const given = { input: inputs.map((id) => ({ kind: 'dataset' as const, id })) };
    const state = { script, input: inputs.map((id) => ({ src: 'hda', id })) };
    const submission = { ...buildShellSubmission(script, { outputs: names }), inputs: given, state, ...more };
    const [{ job = '', outputs = {} } = {}] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, [submission]);
    return { job, outputs, out: outputs.out ?? '' };
  };
  let runs = 0;
  return {
    ...{ fixture, faults, append, submit },
    skip: (ms: number) => (skippedMs += ms),
    /** Records a finished job whose files are missing. */
    async made(script: string, inputs: string[], texts: Record<string, string>, more: Partial<JobSubmission> = {}) {
      const known = buildOutcome('', texts, script);
      return submit(script, inputs, { ...more, known }, Object.keys(texts));
    },
    /** Finishes the executor's next run with these outputs, and returns its job. */
    async finishNext(texts: Record<string, string> | 'error'): Promise<string> {
      if (fixture.fake.slotCount === 0) fixture.fake.grow(2);
      await fixture.fake.until(++runs);
      const spec = fixture.fake.given[runs - 1] as JobRunSpec;
      const outputs = getDeclaredRunOutputs(spec).map(({ name, file }) => {
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, texts === 'error' ? '' : (texts[name] ?? ''));
        return { ...DESCRIPTION, name, file };
      });
      fixture.fake.finish(
        spec.job,
        texts === 'error' ? { outputs, state: 'error', message: 'No index.' } : { outputs },
      );
      await fixture.ended(spec.job);
      return spec.job;
    },
    job: async (id: string) => (await fixture.view()).get('job', id) as JobRecord,
    /** Returns the texts that a finished job has read, as its record names them. */
    async readBy(id: string) {
      const { inputs } = (await fixture.view()).get('job', id) as JobRecord;
      return Promise.all((inputs.input ?? []).map(async (one) => String(await fixture.bytes(one.id))));
    },
  };
}

describe('ordinary data', () => {
  it('is made again, the earliest first, and its jobs stay as they are', async () => {
    const { fixture, faults, made, submit, finishNext, job } = await setUp();
    faults.failsUntilReported.add(RECOMPUTE_TASK);
    const one = await made('one', [], { out: 'one\n' });
    const two = await made('two', [one.out], { out: 'two\n' });
    const reader = await submit('read', [two.out]);
    // The arrival of a file ends the pass that asked for it, so the task must have resumed before a repeat finishes.
    await vi.waitFor(() => expect([...faults.resumed]).toEqual([RECOMPUTE_TASK]), 20_000);
    const order = [await finishNext({ out: 'one\n' }), await finishNext({ out: 'two\n' }), await finishNext({})];
    expect(order).toEqual([deriveRepeatId(one.job, 0), deriveRepeatId(two.job, 0), reader.job]);
    expect((await job(reader.job)).inputs.input).toEqual([{ kind: 'dataset', id: two.out }]);
    expect(await fixture.ended(two.job)).toMatchObject({ attempt: 1, commandLine: 'two' });
    const twin = (await job(order[1] as string)).outputs.out ?? '';
    expect((await fixture.view()).get('dataset', twin)).toMatchObject({ purged: true, visible: false });
  });

  it('is never replaced by other bytes', async () => {
    const { fixture, made, submit, finishNext } = await setUp();
    const one = await made('one', [], { out: 'one\n' }, KEPT);
    const reader = await submit('read', [one.out], KEPT);
    await finishNext({ out: 'other\n' });
    await fixture.jobs.resume(ANNA_ACCOUNT_ID, reader.job);
    expect([fixture.fake.given.length, fixture.jobs.local(reader.job)?.state]).toEqual([1, 'waiting']);
    expect(getContentById(await fixture.view(), one.out)?.files).toEqual(buildContent('one\n').files);
  });

  it.each([
    [true, DIGESTS],
    [true, { tool: DIGEST, inputs: DIGEST, obstacle: 'program bwa' }],
    [false, { ...DIGESTS, obstacle: 'network' }],
    [false, { ...DIGESTS, obstacle: 'random' }],
    [false, { tool: DIGEST, inputs: DIGEST, obstacle: 'side-effects' }],
    [false, { tool: DIGEST, inputs: DIGEST }],
    [false, undefined],
  ])('may come (%s) from a repeat of a job with the digests %j', (expected, digests) => {
    expect(isRepeatable({ outcome: { ...buildOutcome('job', {}), digests } })).toBe(expected);
  });
});

describe('a kept output without a file', () => {
  /** Restores the dataset while all files of these texts are missing, after its repeat has given other bytes. */
  async function restore({ fixture, finishNext }: Awaited<ReturnType<typeof setUp>>, dataset: string, texts: string[]) {
    const blobs = texts.map((text) => hashSmallBlob(Buffer.from(text)).blob);
    const missing = [{ dataset, blob: blobs[0] ?? '', since: 0, isLost: true }];
    const pass = () => fixture.jobs.restoreOutputs(ANNA_ACCOUNT_ID, missing, (blob) => blobs.includes(blob));
    await pass();
    await finishNext({ out: 'other' });
    return pass();
  }

  it('takes no other random choice while a result of the first may come back', async () => {
    const setup = await setUp();
    const sample = await setup.made('shuf reads', [], { out: 'first' }, KEPT);
    await setup.made('assemble', [sample.out], { out: 'contigs' }, KEPT);
    expect(await restore(setup, sample.out, ['first', 'contigs'])).toMatchObject({
      replaced: [],
      failures: [{ reason: expect.stringContaining('uses random numbers') }],
    });
  });

  it('keeps the metadata that it was copied with', async () => {
    const setup = await setUp();
    const { out } = await setup.made('date', [], { out: 'first' }, KEPT);
    const id = nextId();
    const content = { ...buildContent('first'), extension: 'interval', metadata: { chromCol: 3, data_lines: 7 } };
    const place = { history: JOB_HISTORY_ID, hid: 99, uuid: deriveDatasetUuid(id), createdAt: 1 };
    const copy = { id, ...place, name: 'copy', extension: 'interval', copiedFrom: out, content };
    await setup.append(createDraftEntry('dataset.created', copy));
    await restore(setup, id, ['first']);
    const { extension, metadata, files } = getContentById(await setup.fixture.view(), id) ?? {};
    expect([extension, metadata, files]).toEqual(['interval', { chromCol: 3 }, buildContent('other').files]);
  });

  it.each([
    [DAY_MS, true],
    [DAY_MS + 1, false],
  ])('that goes missing %i ms after its job is restored: %s', async (ageMs, isRestored) => {
    const { fixture, made } = await setUp();
    const { job, out } = await made('date', [], { out: 'first' }, KEPT);
    const now = ((await fixture.view()).get('job', job)?.outcome?.endedAt ?? 0) + ageMs;
    const restore = vi.fn(async () => ({ replaced: [], failures: [] }));
    const listMissing = vi.fn(() => [
      { blob: 'first', isLost: true, uses: [{ account: ANNA_ACCOUNT_ID, datasets: [out] }] },
    ]);
    const watcher = new MissingOutputWatcher({
      ...{ log: fixture.log, restore, listMissing, logger: silentLogger },
      isWatched: () => true,
      hasIntermediates: async () => true,
      selectMissing: async () => [],
      release: async () => {},
      clock: { ...systemClock, now: () => now, after: (_, run) => systemClock.after(1, run) },
    });
    watcher.open();
    await expect.poll(() => listMissing.mock.calls.length).toBeGreaterThan(1);
    await watcher.stop();
    expect(restore.mock.calls.length > 0).toBe(isRestored);
  });
});

describe('an intermediate', () => {
  it('is replaced by the other bytes of a repeat, and each job names what it has read', async () => {
    const { fixture, append, made, submit, finishNext, job, readBy } = await setUp();
    const one = await made('shuf', [], { out: 'one\n' }, INTERMEDIATE);
    const two = await made('two', [one.out], { out: 'two\n' }, INTERMEDIATE);
    const reader = await submit('read', [two.out], KEPT);
    await append(createDraftEntry('job.started', { id: reader.job, attempt: 1, executor: 'dead', startedAt: 1 }));
    await finishNext({ out: 'one again\n' });
    const repeat = await finishNext({ out: 'two again\n' });
    await finishNext({});
    expect([await readBy(repeat), await readBy(reader.job)]).toEqual([['one again\n'], ['two again\n']]);
    expect((await job(two.job)).inputs.input).toEqual([{ kind: 'dataset', id: one.out }]);
    expect(getSubmittedJob(await job(reader.job)).params.input).toEqual([{ src: 'hda', id: two.out }]);
    expect(describeRepeat(await fixture.view(), await job(repeat))).toContain('1 of its 1 outputs differ');
  });

  it('is computed again in parallel for a collection, also after a restart and after a second purge', async () => {
    const { fixture, append, made, submit, finishNext, job } = await setUp();
    const samples = [await made('a', [], { out: 'a' }, INTERMEDIATE), await made('b', [], { out: 'b' }, INTERMEDIATE)];
    const elements = samples.map(({ out }, at) => ({ identifier: `s${at}`, kind: 'dataset' as const, id: out }));
    const list = { id: nextId(), history: JOB_HISTORY_ID, hid: 9, name: 'all', collectionType: 'list', createdAt: 1 };
    await append(createDraftEntry('collection.created', { ...list, elements, implicit: true }));
    let outputs = samples.map(({ out }) => out);
    for (const round of [0, 1]) {
      await append(...outputs.map((id) => createDraftEntry('dataset.purged', { id })));
      const has = fixture.blobs.has.bind(fixture.blobs);
      const deleted = hashSmallBlob(Buffer.from('round 0')).blob;
      if (round > 0) vi.spyOn(fixture.blobs, 'has').mockImplementation((blob) => blob !== deleted && has(blob));
      const inputs = { input: [{ kind: 'collection' as const, id: list.id }] };
      const reader = await submit('combine', [], { ...KEPT, inputs, state: { input: { src: 'hdca', id: list.id } } });
      const repeats = samples.map((one) => deriveRepeatId(one.job, round));
      await fixture.until(async () => (await fixture.view()).get('job', repeats[1] as string));
      if (round === 0) await fixture.crash().then(() => fixture.open());
      const texts = { out: `round ${round}` };
      expect([await finishNext(texts), await finishNext(texts), await finishNext({})]).toEqual([
        ...repeats,
        reader.job,
      ]);
      outputs = await Promise.all(repeats.map(async (id) => (await job(id)).outputs.out ?? ''));
      const twin = (await fixture.view()).get('collection', (await job(reader.job)).inputs.input?.[0]?.id ?? '');
      expect(twin).toMatchObject({ name: 'all', elements: outputs.map((id, at) => ({ identifier: `s${at}`, id })) });
    }
  });

  it('needs no repeat while the file of the purged dataset is still here', async () => {
    const { fixture, append, submit, finishNext, readBy } = await setUp();
    const one = await submit('one', [], INTERMEDIATE);
    await finishNext({ out: 'one\n' });
    await append(createDraftEntry('dataset.purged', { id: one.out }));
    const reader = await submit('read', [one.out], KEPT);
    expect(await finishNext({})).toBe(reader.job);
    expect([await readBy(reader.job), listRepeats(await fixture.view(), one.job)]).toEqual([['one\n'], []]);
  });

  it('has a stand-in that is ordinary data if the job is outside its run', async () => {
    const { fixture, append, submit, finishNext, job } = await setUp();
    const one = await submit('one', [], INTERMEDIATE);
    await finishNext({ out: 'one\n' });
    await append(createDraftEntry('dataset.purged', { id: one.out }));
    await submit('read', [one.out]);
    const { inputs } = await job(await finishNext({}));
    expect((await fixture.view()).get('dataset', inputs.input?.[0]?.id ?? '')?.kept).toBe(true);
  });

  it('comes from the same run as the other inputs from its job, although one of them is here', async () => {
    const { fixture, made, submit, finishNext, readBy } = await setUp();
    const pair = await made('shuf', [], { out: 'forward 1', mate: 'reverse 1' }, INTERMEDIATE);
    await fixture.blobs.put(ReadableStream.from([Buffer.from('forward 1')]));
    const reader = await submit('map', [pair.out, pair.outputs.mate ?? ''], KEPT);
    await finishNext({ out: 'forward 2', mate: 'reverse 2' });
    await finishNext({});
    expect(await readBy(reader.job)).toEqual(['forward 2', 'reverse 2']);
  });

  it.each([
    ['shuf reads', 'error'],
    ['echo $(date) reads', 'ok'],
  ])('of `%s` gives the state %s if a kept result stems from the first bytes', async (script, state) => {
    const { fixture, made, submit, finishNext } = await setUp();
    const sample = await made(script, [], { out: 'first' }, INTERMEDIATE);
    const sorted = await made('sort', [sample.out], { out: 'sorted' }, INTERMEDIATE);
    await made('assemble', [sorted.out], { out: 'contigs' }, KEPT);
    const reader = await submit('count', [sample.out], KEPT);
    await finishNext({ out: 'other' });
    if (state === 'ok') await finishNext({});
    const conflict = /by step "shuf reads"\. .* uses random numbers, and dataset 3 \(sh: out\) comes from the first/;
    expect(await fixture.ended(reader.job)).toMatchObject(
      state === 'ok' ? { state } : { state, message: expect.stringMatching(conflict) },
    );
  });

  it('fails its readers with the first step that failed, and is tried again for a later one', async () => {
    const { fixture, made, submit, finishNext } = await setUp();
    const one = await made('one', [], { out: 'one\n' }, INTERMEDIATE);
    const two = await made('two', [one.out], { out: 'two\n' }, INTERMEDIATE);
    const reader = await submit('read', [two.out], KEPT);
    await finishNext('error');
    const message = 'An input could not be computed again by step "one". No index.';
    expect(await fixture.ended(reader.job)).toMatchObject({ state: 'error', message });
    await submit('read', [two.out], KEPT);
    expect(await finishNext({})).toBe(deriveRepeatId(one.job, 1));
  });

  it.each([
    ['purged', /by step "two"\. Dataset 1 .* was deleted/],
    ['unavailable', /by step "two"\. The job did not start within 30 minutes: fetching dataset 1/],
  ])('fails its reader if an ordinary input of its job is %s', async (fate, message) => {
    const { fixture, append, made, submit, skip } = await setUp();
    const raw = await made('upload', [], { out: 'raw' }, { tool: 'upload1' });
    const two = await made('two', [raw.out], { out: 'two\n' }, INTERMEDIATE);
    if (fate === 'purged') await append(createDraftEntry('dataset.purged', { id: raw.out }));
    const reader = await submit('read', [two.out], KEPT);
    await vi.waitFor(async () => {
      if (fixture.jobs.local(deriveRepeatId(two.job, 0))?.notice) skip(REPEAT_HINDERED_MS_MAX);
      expect((await fixture.view()).get('job', reader.job)?.outcome?.message).toMatch(message);
    }, 20_000);
  });

  it('stops being computed when nobody waits for it', async () => {
    const { fixture, made, submit } = await setUp();
    const one = await made('one', [], { out: 'one\n' }, INTERMEDIATE);
    const reader = await submit('read', [one.out], KEPT);
    fixture.fake.grow(1);
    await fixture.fake.until(1);
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, reader.job);
    expect(await fixture.ended(deriveRepeatId(one.job, 0))).toMatchObject({ state: 'deleted' });
  });

  it("stays a job's input if the former home has read it after all", async () => {
    const { fixture, append, made, submit, finishNext, job } = await setUp();
    const one = await made('one', [], { out: 'one\n' }, INTERMEDIATE);
    const reader = await submit('read', [one.out], KEPT);
    await finishNext({ out: 'other\n' });
    await fixture.fake.until(2);
    const inputBlobs = { [one.out]: hashSmallBlob(Buffer.from('one\n')).blob };
    await append(createDraftEntry('job.outcome', { ...buildOutcome(reader.job, { out: 'read' }), inputBlobs }));
    await fixture.until(async () => (await job(reader.job)).inputs.input?.[0]?.id === one.out || undefined);
  });

  it('is provided to a step that reads its value', async () => {
    const { fixture, made, finishNext } = await setUp();
    const one = await made('one', [], { out: '1' }, INTERMEDIATE);
    const request = { invocation: RUN, datasets: [one.out], since: 0 };
    const provide = () => fixture.jobs.provideIntermediates(ANNA_ACCOUNT_ID, request, new AbortController().signal);
    expect(await provide()).toEqual({ is: 'under way', job: deriveRepeatId(one.job, 0) });
    await finishNext({ out: '2' });
    const supply = await provide();
    expect(String(await fixture.bytes((supply.is === 'here' && supply.datasets.get(one.out)?.id) || ''))).toBe('2');
  });

  it.each([
    [false, 'bam', { size: 1_000_040 }],
    [true, 'bam', { size: 1_100_000 }],
    [true, 'tabular', { metadata: { data_lines: 11 } }],
    [true, 'fastqsanger', {}],
    [false, 'fastqsanger.gz', {}],
    [true, 'fastqsanger.gz', { size: 1_000_001 }],
  ])('differs in substance (%s) if it is %s and has %j', (expected, extension, change) => {
    const before = { ...buildContent(''), extension, size: 1_000_000, metadata: { data_lines: 10 } };
    expect(differsInSubstance(before, { ...before, ...change })).toBe(expected);
  });
});
