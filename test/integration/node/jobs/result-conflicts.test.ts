import { Readable } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { iterateCollectionDatasets } from '../../../../node/data/collections/traversal.js';
import { appendOutcome } from '../../../../node/jobs/handover/outcome-entries.js';
import { type DiscoveredOutputList, deriveDiscoveredDatasetId } from '../../../../node/jobs/outputs/discovered-list.js';
import { createDraftEntry, type DatasetContent, type JobOutcome } from '../../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { type CollectionRecord, type JobRecord, listNeededBlobs } from '../../../../protocol/account/records.js';
import {
  ANNA_ACCOUNT_ID,
  buildShellSubmission,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';

/** Two nodes that both act as the home node, as during a partition. The tests use one blob store for both. */
let former: JobManagerFixture;
let home: JobManagerFixture;

beforeEach(async () => {
  [former, home] = [await JobManagerFixture.create('former'), await JobManagerFixture.create('home')];
  home.leases.set(ANNA_ACCOUNT_ID, 2);
  for (const fixture of [former, home]) {
    fixture.fake.slotCount = 0;
    await fixture.open();
  }
});
afterEach(removeJobFixtures);

const put = (text: string) => home.blobs.put(Readable.from([Buffer.from(text)]));
const write = (fixture: JobManagerFixture, ...drafts: DraftLogEntry[]) =>
  fixture.log.append(ANNA_ACCOUNT_ID, () => drafts);
const readText = async (dataset = '') => (await home.bytes(dataset)).toString();
const getJob = async (job: string) => (await home.view()).get('job', job) as JobRecord;
const datasets = async () => [...(await home.view()).list('dataset')].sort((a, b) => a.hid - b.hid);
const waitForResolution = (job: string) => home.until(async () => (await getJob(job)).keptResults);

async function merge(): Promise<void> {
  const run = await former.log.read({ account: ANNA_ACCOUNT_ID, epoch: 1, writer: former.log.writer }, 1, 2 ** 20);
  if (run) await home.log.receive(run);
}

async function storeContent(text: string): Promise<DatasetContent> {
  const files = [{ role: 'primary' as const, path: '', ...(await put(text)) }];
  return { state: 'ok', extension: 'txt', files, size: text.length, peek: '', blurb: '', info: '', metadata: {} };
}

async function buildOutcome(
  fixture: JobManagerFixture,
  id: string,
  text: string,
  overrides: Partial<JobOutcome> = {},
): Promise<JobOutcome> {
  const epoch = fixture === home ? 2 : 1;
  const run = { id, epoch, attempt: epoch, executor: fixture.node, startedAt: 1, endedAt: 2, exitCode: 0 };
  const outputs = { out: await storeContent(text) };
  return { ...run, state: 'ok', commandLine: '', stdout: `wrote ${text}`, stderr: '', outputs, ...overrides };
}

async function finishJob(
  fixture: JobManagerFixture,
  job: string,
  text: string,
  overrides: Partial<JobOutcome> = {},
  list?: DiscoveredOutputList,
) {
  const found = list && (await put(JSON.stringify(list)));
  await appendOutcome(
    fixture.log,
    ANNA_ACCOUNT_ID,
    await buildOutcome(fixture, job, text, { ...overrides, found }),
    list,
    [],
  );
}

async function runOnBothNodes(first: string, second: string, overrides: Partial<JobOutcome> = {}) {
  const submitted = await former.submit('draw');
  await merge();
  await finishJob(former, submitted.job, first);
  await finishJob(home, submitted.job, second, overrides);
  return submitted;
}

/** Creates a finished job that read the given item. `read` maps each input dataset to its text at that time. */
async function runReaderJob(
  fixture: JobManagerFixture,
  kind: 'dataset' | 'collection',
  id: string,
  read?: Record<string, string>,
) {
  const state = { input: { src: kind === 'dataset' ? 'hda' : 'hdca', id } };
  const [submitted] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, [
    { ...buildShellSubmission(''), state, inputs: { input: [{ kind, id }] } },
  ]);
  const blobs = await Promise.all(Object.entries(read ?? {}).map(async ([one, text]) => [one, (await put(text)).blob]));
  await finishJob(fixture, submitted?.job ?? '', 'summary', read ? { inputBlobs: Object.fromEntries(blobs) } : {});
  return submitted?.job ?? '';
}

async function correctedInput(job: string): Promise<string> {
  await home.until(async () => (await getJob(job)).submittedInputs);
  const { inputs, params } = await getJob(job);
  expect(params.input).toMatchObject({ id: inputs.input?.[0]?.id });
  return inputs.input?.[0]?.id ?? '';
}

async function textsIn(collection: string): Promise<string[]> {
  const view = await home.view();
  const elements = [...iterateCollectionDatasets(view, view.get('collection', collection) as CollectionRecord)];
  return Promise.all(elements.map(({ id }) => readText(id)));
}

const list = (id: string, elements: string[], job?: string) =>
  createDraftEntry('collection.created', {
    id,
    job,
    history: JOB_HISTORY_ID,
    hid: 50,
    name: 'list',
    collectionType: 'list',
    createdAt: 1,
    elements: elements.map((one) => ({ identifier: one, kind: 'dataset' as const, id: one })),
  });

it.each(['at once', 'from the outbox'])(
  "keeps a node's own result, recorded %s, although another home has offered it the same attempt as a loan",
  async (when) => {
    former.fake.grow(1);
    const { job } = await former.submit('draw');
    await former.fake.until(1);
    await merge();
    // The node refuses each offer, because it is running the job.
    const offer = { id: job, executor: former.node, lender: 'former', startedAt: 1 };
    await write(home, ...[1, 2].map((attempt) => createDraftEntry('job.started', { ...offer, attempt })));
    const offers = await home.log.read({ account: ANNA_ACCOUNT_ID, epoch: 2, writer: home.log.writer }, 1, 2 ** 20);
    if (offers) await former.log.receive(offers);
    expect((await former.view()).get('job', job)?.attempts[1]?.lender).toBe('former');

    if (when === 'from the outbox') former.leases.set(ANNA_ACCOUNT_ID, undefined);
    else former.leases.set(ANNA_ACCOUNT_ID, 3);
    former.fake.finish(job);
    await expect.poll(() => former.jobs.local(job)).toBeUndefined();
    former.leases.set(ANNA_ACCOUNT_ID, 3);
    await former.jobs.across.adopt(ANNA_ACCOUNT_ID);
    expect(await former.ended(job)).toMatchObject({ state: 'ok', attempt: 1, executor: former.node });
  },
);

describe('a successful and a failed run of one job', () => {
  it('a later failure never replaces a successful result', async () => {
    const { job, output } = await runOnBothNodes('good', 'broken', { state: 'error' });
    // Without a lease no conflict resolution runs, so applying the entries alone must decide, as on a 0.2.0 node.
    home.leases.set(ANNA_ACCOUNT_ID, undefined);
    await merge();
    expect([(await getJob(job)).outcome?.state, await readText(output)]).toEqual(['ok', 'good']);
  });

  it.each(['queued', 'running'])(
    'cancelling a second run that is %s never replaces a successful result',
    async (phase) => {
      const { job, output } = await former.submit('map');
      await merge();
      await finishJob(former, job, 'good');
      await (phase === 'queued'
        ? home.jobs.cancel(ANNA_ACCOUNT_ID, job)
        : finishJob(home, job, '', { state: 'deleted' }));
      home.leases.set(ANNA_ACCOUNT_ID, undefined);
      await merge();
      expect([(await getJob(job)).outcome?.state, await readText(output)]).toEqual(['ok', 'good']);
    },
  );

  it('a run that is reported after its job was cancelled changes nothing', async () => {
    const { job } = await home.submit('map');
    await home.jobs.cancel(ANNA_ACCOUNT_ID, job);
    await finishJob(home, job, 'late');
    expect((await getJob(job)).outcome?.state).toBe('deleted');
  });

  it.each(['error', 'deleted'] as const)(
    'restores the successful result after 0.2.0 wrote a higher-ranking %s outcome',
    async (state) => {
      const { job, output } = await former.submit('map');
      await merge();
      await finishJob(former, job, 'good');
      await write(home, createDraftEntry('job.outcome', await buildOutcome(home, job, 'broken', { state })));
      await merge();
      await home.until(async () => (await getJob(job)).outcome?.state === 'ok' || undefined);
      expect([await readText(output), (await datasets()).length]).toEqual(['good', 1]);
    },
  );

  it('outcomes stored by 0.2.0 give the same state as they did in 0.2.0', async () => {
    const { job } = await former.submit('map');
    await write(former, createDraftEntry('job.outcome', await buildOutcome(former, job, 'good')));
    await write(home, createDraftEntry('job.outcome', await buildOutcome(home, job, 'broken', { state: 'error' })));
    await merge();
    expect((await getJob(job)).outcome?.state).toBe('error');
    expect(await getJob(job)).not.toHaveProperty('outcomeRivals');
  });
});

describe('two successful runs of one job', () => {
  it('differing results are both saved with the same permissions, and the user is notified', async () => {
    const { job, output } = await runOnBothNodes('first', 'second');
    await write(home, createDraftEntry('dataset.updated', { id: output, access: [ANNA_ACCOUNT_ID] }));
    await merge();
    await waitForResolution(job);
    const [shown, other] = await datasets();
    expect([await readText(shown?.id), await readText(other?.id)]).toEqual(['second', 'first']);
    expect(other).toMatchObject({ hid: 2, name: 'sh: out (other run)', access: [ANNA_ACCOUNT_ID] });
    expect((await getJob(other?.job ?? '')).outcome).toMatchObject({ stdout: 'wrote first', executor: 'former' });
    expect([...(await home.view()).list('notification')]).toMatchObject([{ variant: 'warning' }]);

    await write(home, createDraftEntry('dataset.purged', { id: other?.id ?? '' }));
    expect((await home.log.needs.of((await put('first')).blob)).neededBy.size).toBe(0);
  });

  it('identical content is not a conflict', async () => {
    const { job } = await runOnBothNodes('same', 'same');
    await merge();
    expect(await getJob(job)).not.toHaveProperty('outcomeRivals');
  });

  it('a result that is reported later is added next to the one that the user has seen', async () => {
    const { job } = await former.submit('draw');
    await finishJob(former, job, 'first');
    await merge();
    await finishJob(home, job, 'second');
    await waitForResolution(job);
    expect(await Promise.all((await datasets()).map(({ id }) => readText(id)))).toEqual(['first', 'second']);
  });

  it('a node retains the conflicting content, and resolves the conflict when it becomes the home node', async () => {
    const { job } = await runOnBothNodes('first', 'second');
    home.leases.set(ANNA_ACCOUNT_ID, undefined);
    await merge();
    await home.close();
    await home.open();
    expect([...listNeededBlobs(await home.view())]).toContainEqual(await put('first'));
    home.leases.set(ANNA_ACCOUNT_ID, 3);
    await home.jobs.across.adopt(ANNA_ACCOUNT_ID);
    await waitForResolution(job);
    expect(await datasets()).toHaveLength(2);
  });

  it('an output that the user has purged is not restored', async () => {
    const { job, output } = await runOnBothNodes('first', 'second');
    await write(home, createDraftEntry('dataset.purged', { id: output }));
    await merge();
    await waitForResolution(job);
    expect([...listNeededBlobs(await home.view())]).toEqual([]);
  });
});

describe('a downstream job', () => {
  it('shows the input that it actually read, even if it arrives after the conflict was resolved', async () => {
    const { output } = await runOnBothNodes('first', 'second');
    const localJob = await runReaderJob(home, 'dataset', output, { [output]: 'second' });
    for (const read of [{ [output]: 'first' }, undefined]) {
      const remoteJob = await runReaderJob(former, 'dataset', output, read);
      await merge();
      expect(await readText(await correctedInput(remoteJob))).toBe('first');
    }
    expect((await getJob(localJob)).inputs.input).toEqual([{ kind: 'dataset', id: output }]);
  });

  it('shows the collection operation result that it read, when both nodes ran the operation', async () => {
    const [{ job, output }, id] = [await former.submit('draw'), nextId()];
    await write(former, list(id, [output]));
    const state = { input: { src: 'hdca', id }, which: { which_dataset: 'first' } };
    const inputs = { input: [{ kind: 'collection' as const, id }] };
    const [submitted] = await former.jobs.submit(ANNA_ACCOUNT_ID, [
      { ...buildShellSubmission('', { outputs: ['output'] }), tool: '__EXTRACT_DATASET__', state, inputs },
    ]);
    const extracted = submitted?.outputs.output ?? '';
    await merge();
    await home.jobs.across.adopt(ANNA_ACCOUNT_ID);
    await finishJob(former, job, 'first');
    await finishJob(home, job, 'second');
    for (const fixture of [former, home]) await fixture.ended(submitted?.job ?? '');
    const later = await runReaderJob(former, 'dataset', extracted, { [extracted]: 'first' });
    await merge();
    expect((await getJob(submitted?.job ?? '')).outcomeRivals).toHaveLength(1);
    expect([await readText(await correctedInput(later)), await readText(extracted)]).toEqual(['first', 'second']);
  });

  it('shows a list with the elements that it read', async () => {
    const [a, b, id] = [await former.submit('draw'), await former.submit('draw'), nextId()];
    await write(former, list(id, [a.output, b.output]));
    await finishJob(former, a.job, 'only');
    await merge();
    await finishJob(former, b.job, 'first');
    await finishJob(home, b.job, 'second');
    const job = await runReaderJob(former, 'collection', id, { [a.output]: 'only', [b.output]: 'first' });
    await merge();
    expect(await textsIn(await correctedInput(job))).toEqual(['only', 'first']);
    expect(await textsIn(id)).toEqual(['only', 'second']);
  });

  it('shows the discovered list that it read, when the runs found different elements', async () => {
    const [split, id] = [nextId(), nextId()];
    const fields = {
      tool: 'sh',
      toolVersion: '1',
      history: JOB_HISTORY_ID,
      params: {},
      inputs: {},
      outputs: {},
      createdAt: 1,
    };
    await write(
      former,
      createDraftEntry('job.submitted', { ...fields, id: split, outputCollections: { c: id } }),
      list(id, [], split),
    );
    await merge();
    const discovered = async (texts: Record<string, string>): Promise<DiscoveredOutputList> => ({
      version: 1,
      files: {},
      said: {},
      collections: { c: Object.keys(texts).map((key) => ({ identifiers: [key], key })) },
      datasets: await Promise.all(
        Object.entries(texts).map(async ([key, text]) => ({
          key,
          name: key,
          extension: 'txt',
          visible: false,
          content: await storeContent(text),
        })),
      ),
    });
    await finishJob(former, split, '', {}, await discovered({ a: 'a1', b: 'b1' }));
    await finishJob(home, split, '', {}, await discovered({ a: 'a2', c: 'c2' }));
    const job = await runReaderJob(former, 'collection', id, {
      [deriveDiscoveredDatasetId(split, 'a')]: 'a1',
      [deriveDiscoveredDatasetId(split, 'b')]: 'b1',
    });
    await merge();
    expect(await textsIn(await correctedInput(job))).toEqual(['a1', 'b1']);
    expect(await textsIn(id)).toEqual(['a2', 'c2']);
  });
});
