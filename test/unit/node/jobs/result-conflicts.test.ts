import { Readable } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { iterateCollectionDatasets } from '../../../../node/data/collections/traversal.js';
import { appendOutcome } from '../../../../node/jobs/handover/outbox.js';
import { type DiscoveredOutputList, discoveredDatasetId } from '../../../../node/jobs/outputs/found.js';
import { createDraftEntry, type DatasetContent, type JobOutcome } from '../../../../protocol/account/entries.js';
import type { DraftEntry } from '../../../../protocol/account/entry.js';
import { type CollectionRecord, type JobRecord, listNeededBlobs } from '../../../../protocol/account/records.js';
import { ANNA, HISTORY, nextId, removeWorlds, submission, World } from '../../../fixtures/node/jobs/world.js';

/** Both nodes take themselves for the home, as during a partition. They share one blob store here. */
let former: World;
let home: World;

beforeEach(async () => {
  [former, home] = [await World.create('former'), await World.create('home')];
  home.leases.set(ANNA, 2);
  for (const world of [former, home]) {
    world.fake.slotCount = 0;
    await world.open();
  }
});
afterEach(removeWorlds);

const put = (text: string) => home.blobs.put(Readable.from([Buffer.from(text)]));
const write = (world: World, ...drafts: DraftEntry[]) => world.log.append(ANNA, () => drafts);
const textOf = async (dataset = '') => (await home.bytes(dataset)).toString();
const jobOf = async (job: string) => (await home.view()).get('job', job) as JobRecord;
const datasets = async () => [...(await home.view()).list('dataset')].sort((a, b) => a.hid - b.hid);
const resolved = (job: string) => home.until(async () => (await jobOf(job)).keptResults);

async function merge(): Promise<void> {
  const run = await former.log.read({ account: ANNA, epoch: 1, writer: former.log.writer }, 1, 2 ** 20);
  if (run) await home.log.receive(run);
}

async function contentOf(text: string): Promise<DatasetContent> {
  const files = [{ role: 'primary' as const, path: '', ...(await put(text)) }];
  return { state: 'ok', extension: 'txt', files, size: text.length, peek: '', blurb: '', info: '', metadata: {} };
}

async function outcomeOf(world: World, id: string, text: string, more: Partial<JobOutcome> = {}): Promise<JobOutcome> {
  const epoch = world === home ? 2 : 1;
  const run = { id, epoch, attempt: epoch, executor: world.node, startedAt: 1, endedAt: 2, exitCode: 0 };
  const outputs = { out: await contentOf(text) };
  return { ...run, state: 'ok', commandLine: '', stdout: `wrote ${text}`, stderr: '', outputs, ...more };
}

async function end(
  world: World,
  job: string,
  text: string,
  more: Partial<JobOutcome> = {},
  list?: DiscoveredOutputList,
) {
  const found = list && (await put(JSON.stringify(list)));
  await appendOutcome(world.log, ANNA, await outcomeOf(world, job, text, { ...more, found }), list, []);
}

async function ranTwice(first: string, second: string, more: Partial<JobOutcome> = {}) {
  const submitted = await former.submit('draw');
  await merge();
  await end(former, submitted.job, first);
  await end(home, submitted.job, second, more);
  return submitted;
}

/** A finished job that has read an item. `read` gives the text of each dataset at that time. */
async function reader(world: World, kind: 'dataset' | 'collection', id: string, read?: Record<string, string>) {
  const state = { input: { src: kind === 'dataset' ? 'hda' : 'hdca', id } };
  const [made] = await world.jobs.submit(ANNA, [{ ...submission(''), state, inputs: { input: [{ kind, id }] } }]);
  const blobs = await Promise.all(Object.entries(read ?? {}).map(async ([one, text]) => [one, (await put(text)).blob]));
  await end(world, made?.job ?? '', 'summary', read ? { inputBlobs: Object.fromEntries(blobs) } : {});
  return made?.job ?? '';
}

async function correctedInput(job: string): Promise<string> {
  await home.until(async () => (await jobOf(job)).submittedInputs);
  const { inputs, params } = await jobOf(job);
  expect(params.input).toMatchObject({ id: inputs.input?.[0]?.id });
  return inputs.input?.[0]?.id ?? '';
}

async function textsIn(collection: string): Promise<string[]> {
  const view = await home.view();
  const elements = [...iterateCollectionDatasets(view, view.get('collection', collection) as CollectionRecord)];
  return Promise.all(elements.map(({ id }) => textOf(id)));
}

const list = (id: string, elements: string[], job?: string) =>
  createDraftEntry('collection.created', {
    id,
    job,
    history: HISTORY,
    hid: 50,
    name: 'list',
    collectionType: 'list',
    createdAt: 1,
    elements: elements.map((one) => ({ identifier: one, kind: 'dataset' as const, id: one })),
  });

describe('a good result and a failure', () => {
  it('a failure of a later run never replaces a good result', async () => {
    const { job, output } = await ranTwice('good', 'broken', { state: 'error' });
    // Without a lease nothing is resolved afterwards: the fold alone must decide, as at a node of 0.2.0.
    home.leases.set(ANNA, undefined);
    await merge();
    expect([(await jobOf(job)).outcome?.state, await textOf(output)]).toEqual(['ok', 'good']);
  });

  it.each(['queued', 'running'])('cancelling a second run that is %s never replaces a good result', async (phase) => {
    const { job, output } = await former.submit('map');
    await merge();
    await end(former, job, 'good');
    await (phase === 'queued' ? home.jobs.cancel(ANNA, job) : end(home, job, '', { state: 'deleted' }));
    home.leases.set(ANNA, undefined);
    await merge();
    expect([(await jobOf(job)).outcome?.state, await textOf(output)]).toEqual(['ok', 'good']);
  });

  it('a run that is reported after its job was cancelled changes nothing', async () => {
    const { job } = await home.submit('map');
    await home.jobs.cancel(ANNA, job);
    await end(home, job, 'late');
    expect((await jobOf(job)).outcome?.state).toBe('deleted');
  });

  it.each(['error', 'deleted'] as const)(
    'the result is restored after 0.2.0 wrote %s with its full rank',
    async (state) => {
      const { job, output } = await former.submit('map');
      await merge();
      await end(former, job, 'good');
      await write(home, createDraftEntry('job.outcome', await outcomeOf(home, job, 'broken', { state })));
      await merge();
      await home.until(async () => (await jobOf(job)).outcome?.state === 'ok' || undefined);
      expect([await textOf(output), (await datasets()).length]).toEqual(['good', 1]);
    },
  );

  it('outcomes that 0.2.0 stored fold as they did', async () => {
    const { job } = await former.submit('map');
    await write(former, createDraftEntry('job.outcome', await outcomeOf(former, job, 'good')));
    await write(home, createDraftEntry('job.outcome', await outcomeOf(home, job, 'broken', { state: 'error' })));
    await merge();
    expect((await jobOf(job)).outcome?.state).toBe('error');
    expect(await jobOf(job)).not.toHaveProperty('outcomeRivals');
  });
});

describe('two good results', () => {
  it('both are kept when their bytes differ, with the same restriction, and the user is told', async () => {
    const { job, output } = await ranTwice('first', 'second');
    await write(home, createDraftEntry('dataset.updated', { id: output, access: [ANNA] }));
    await merge();
    await resolved(job);
    const [shown, other] = await datasets();
    expect([await textOf(shown?.id), await textOf(other?.id)]).toEqual(['second', 'first']);
    expect(other).toMatchObject({ hid: 2, name: 'sh: out (other run)', access: [ANNA] });
    expect((await jobOf(other?.job ?? '')).outcome).toMatchObject({ stdout: 'wrote first', executor: 'former' });
    expect([...(await home.view()).list('notification')]).toMatchObject([{ variant: 'warning' }]);

    await write(home, createDraftEntry('dataset.purged', { id: other?.id ?? '' }));
    expect((await home.log.needs.of((await put('first')).blob)).neededBy.size).toBe(0);
  });

  it('equal bytes are no conflict', async () => {
    const { job } = await ranTwice('same', 'same');
    await merge();
    expect(await jobOf(job)).not.toHaveProperty('outcomeRivals');
  });

  it('a result that is reported later goes beside the one that the user has seen', async () => {
    const { job } = await former.submit('draw');
    await end(former, job, 'first');
    await merge();
    await end(home, job, 'second');
    await resolved(job);
    expect(await Promise.all((await datasets()).map(({ id }) => textOf(id)))).toEqual(['first', 'second']);
  });

  it('a node that is not the home protects the bytes, and resolves the conflict when it becomes the home', async () => {
    const { job } = await ranTwice('first', 'second');
    home.leases.set(ANNA, undefined);
    await merge();
    await home.close();
    await home.open();
    expect([...listNeededBlobs(await home.view())]).toContainEqual(await put('first'));
    home.leases.set(ANNA, 3);
    await home.jobs.across.adopt(ANNA);
    await resolved(job);
    expect(await datasets()).toHaveLength(2);
  });

  it('an output that the user has purged does not come back', async () => {
    const { job, output } = await ranTwice('first', 'second');
    await write(home, createDraftEntry('dataset.purged', { id: output }));
    await merge();
    await resolved(job);
    expect([...listNeededBlobs(await home.view())]).toEqual([]);
  });
});

describe('a later job', () => {
  it('shows the input that it really read, also if it arrives after the conflict was resolved', async () => {
    const { output } = await ranTwice('first', 'second');
    const here = await reader(home, 'dataset', output, { [output]: 'second' });
    for (const read of [{ [output]: 'first' }, undefined]) {
      const there = await reader(former, 'dataset', output, read);
      await merge();
      expect(await textOf(await correctedInput(there))).toBe('first');
    }
    expect((await jobOf(here)).inputs.input).toEqual([{ kind: 'dataset', id: output }]);
  });

  it('shows the result of an operation that it read, when both nodes did that operation', async () => {
    const [{ job, output }, id] = [await former.submit('draw'), nextId()];
    await write(former, list(id, [output]));
    const state = { input: { src: 'hdca', id }, which: { which_dataset: 'first' } };
    const inputs = { input: [{ kind: 'collection' as const, id }] };
    const [made] = await former.jobs.submit(ANNA, [
      { ...submission('', { outputs: ['output'] }), tool: '__EXTRACT_DATASET__', state, inputs },
    ]);
    const extracted = made?.outputs.output ?? '';
    await merge();
    await home.jobs.across.adopt(ANNA);
    await end(former, job, 'first');
    await end(home, job, 'second');
    for (const world of [former, home]) await world.ended(made?.job ?? '');
    const later = await reader(former, 'dataset', extracted, { [extracted]: 'first' });
    await merge();
    expect((await jobOf(made?.job ?? '')).outcomeRivals).toHaveLength(1);
    expect([await textOf(await correctedInput(later)), await textOf(extracted)]).toEqual(['first', 'second']);
  });

  it('shows a list with the elements that it read', async () => {
    const [a, b, id] = [await former.submit('draw'), await former.submit('draw'), nextId()];
    await write(former, list(id, [a.output, b.output]));
    await end(former, a.job, 'only');
    await merge();
    await end(former, b.job, 'first');
    await end(home, b.job, 'second');
    const job = await reader(former, 'collection', id, { [a.output]: 'only', [b.output]: 'first' });
    await merge();
    expect(await textsIn(await correctedInput(job))).toEqual(['only', 'first']);
    expect(await textsIn(id)).toEqual(['only', 'second']);
  });

  it('shows the discovered list that it read, when the runs found different elements', async () => {
    const [split, id] = [nextId(), nextId()];
    const fields = {
      tool: 'sh',
      toolVersion: '1',
      history: HISTORY,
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
          content: await contentOf(text),
        })),
      ),
    });
    await end(former, split, '', {}, await discovered({ a: 'a1', b: 'b1' }));
    await end(home, split, '', {}, await discovered({ a: 'a2', c: 'c2' }));
    const job = await reader(former, 'collection', id, {
      [discoveredDatasetId(split, 'a')]: 'a1',
      [discoveredDatasetId(split, 'b')]: 'b1',
    });
    await merge();
    expect(await textsIn(await correctedInput(job))).toEqual(['a1', 'b1']);
    expect(await textsIn(id)).toEqual(['a2', 'c2']);
  });
});
