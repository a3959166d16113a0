/** Jobs with hundreds of inputs or outputs: how often their inputs are read, a partly replicated submission, and a shut gate. */
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { hashSmallBlob } from '../../../../protocol/blobs/manifest.js';
import { Semaphore } from '../../../../protocol/runtime/waiting/semaphore.js';
import {
  ANNA_ACCOUNT_ID,
  buildShellSubmission,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { datasetCreated, singleFileContent } from '../../../fixtures/protocol/log/fixture.js';

const SAMPLES = Array.from({ length: 200 }, (_, index) => `sample${index}`);
let fixture: JobManagerFixture;

beforeEach(async () => {
  fixture = await JobManagerFixture.create();
  fixture.fake.slotCount = 0;
});

afterEach(removeJobFixtures);

const append = (...drafts: DraftLogEntry[]) => fixture.log.append(ANNA_ACCOUNT_ID, () => drafts);
const blobOf = (text: string) => hashSmallBlob(Buffer.from(text)).blob;

async function createDatasets(texts: string[]): Promise<string[]> {
  const drafts = texts.map((text, index) =>
    datasetCreated(nextId(), index + 1, { history: JOB_HISTORY_ID, content: singleFileContent(blobOf(text)) }),
  );
  await append(...drafts);
  return drafts.map(({ payload }) => String(payload.id));
}

async function submitReport(inputs: string[]): Promise<string> {
  const report = {
    ...buildShellSubmission('cat'),
    inputs: { many: inputs.map((id) => ({ kind: 'dataset' as const, id })) },
  };
  return (await fixture.jobs.submit(ANNA_ACCOUNT_ID, [report]))[0]?.job ?? '';
}

it('does not read all inputs again for each file that arrives', async () => {
  const texts = new Map(SAMPLES.map((text) => [blobOf(text), text]));
  const link = new Semaphore(1);
  fixture.deps.bringBlob = (_account, blob) =>
    link.run(async () => void (await fixture.blobs.put(ReadableStream.from([Buffer.from(texts.get(blob) ?? '')]))));
  await fixture.open();
  const inputs = await createDatasets(SAMPLES);
  const has = vi.spyOn(fixture.blobs, 'has');
  await fixture.untilState(await submitReport(inputs), 'queued');
  expect(has.mock.calls.filter(([blob]) => blob === blobOf(SAMPLES[0] ?? '')).length).toBeLessThan(SAMPLES.length / 3);
});

it('does not read all inputs again for each job of a step that resumes', async () => {
  await fixture.open();
  await fixture.blobs.put(ReadableStream.from([Buffer.from('genome')]));
  const [genome = ''] = await createDatasets(['genome']);
  const step = await fixture.jobs.submit(
    ANNA_ACCOUNT_ID,
    SAMPLES.map((name) => buildShellSubmission(name, { input: genome })),
  );
  await append({ type: 'dataset.updated', payload: { id: genome, deleted: true } });
  fixture.fake.grow(1);
  await fixture.until(() => step.every(({ job }) => fixture.jobs.local(job)?.state === 'paused') || undefined);
  fixture.fake.slotCount = 0;
  const inputs = step.map(({ outputs }) => outputs.out ?? '');
  const report = await submitReport(inputs);
  await fixture.untilState(report, 'paused');
  const get = vi.spyOn(await fixture.view(), 'get');
  await append({ type: 'dataset.updated', payload: { id: genome, deleted: false } });
  await fixture.untilState(report, 'waiting');
  await setImmediate();
  expect(get.mock.calls.filter(([, id]) => id === inputs[0]).length).toBeLessThan(SAMPLES.length / 10);
});

it('writes a job after the collection that it fills, so that a part of the log never has the job without an element', async () => {
  await fixture.open();
  const types: string[] = [];
  fixture.log.onApplied(({ entries }) => types.push(...entries.map(({ type }) => type)));
  const plain = buildShellSubmission('split', { outputs: SAMPLES });
  const outputs = plain.outputs.map((one) => ({ ...one, element: { collection: 'made', identifiers: [one.name] } }));
  const collections = [{ name: 'made', label: 'made', collectionType: 'list', hidden: false, discovered: false }];
  await fixture.jobs.submit(ANNA_ACCOUNT_ID, [{ ...plain, outputs, collections }]);
  expect([...new Set(types)]).toEqual([
    'dataset.created',
    'collection.created',
    'collection.elements',
    'job.submitted',
  ]);
});

it('cancels a job with many outputs while the log accepts no long entries', async () => {
  await fixture.open();
  const { job } = await fixture.submit('split', { outputs: SAMPLES.slice(0, 150) });
  const message = 'The machine is being repaired. '.repeat(15);
  await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job, message);
  expect(await fixture.ended(job)).toMatchObject({ state: 'deleted', message });
});
