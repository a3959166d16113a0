import { expect, it } from 'vitest';
import { UnloggedJobStateChangeTracker } from '../../../../../node/data/datasets/activity.js';
import { getComputedCollectionState } from '../../../../../node/data/datasets/collection-state.js';
import { buildDatasetCopyDraft } from '../../../../../node/data/datasets/copies.js';
import { getComputedDatasetState, type LiveJobStates } from '../../../../../node/data/datasets/item-info.js';
import type { InMemoryActiveJobState, JobState } from '../../../../../node/data/datasets/job-state.js';
import { deriveDatasetUuid } from '../../../../../node/formats/uuid.js';
import { logEntrySchemas } from '../../../../../protocol/account/entries.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../../../protocol/account/records.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const noActivity: LiveJobStates = { local: () => undefined, touchedAt: () => 0 };
const JOB = '00000000000000c1';

const dataset: DatasetRecord = {
  id: '00000000000000d1',
  history: '00000000000000b1',
  hid: 3,
  uuid: 'u',
  createdAt: 10,
  job: JOB,
  output: 'out',
  name: 'a dataset',
  extension: 'auto',
  purged: false,
  metadata: {},
  applied: 20,
  writtenAt: 20,
};

const content = {
  state: 'ok' as const,
  extension: 'bed',
  files: [{ role: 'primary' as const, path: '', blob: 'b', size: 7 }],
  size: 7,
  peek: '',
  blurb: '',
  info: 'from the content',
  metadata: { columns: 3, data_lines: 1 },
};

function jobWith(change: Partial<JobRecord>): JobRecord {
  return {
    id: JOB,
    tool: 'cat1',
    toolVersion: '1',
    history: dataset.history,
    params: {},
    inputs: {},
    outputs: { out: dataset.id },
    createdAt: 11,
    attempts: {},
    cancelled: false,
    applied: 30,
    writtenAt: 30,
    ...change,
  };
}

const outcome = (state: 'ok' | 'error' | 'deleted' | 'failed', outputs = {}, message?: string) => ({
  outcome: {
    epoch: 0,
    attempt: 1,
    state,
    executor: 'x',
    exitCode: 0,
    commandLine: '',
    stdout: '',
    stderr: '',
    startedAt: 1,
    endedAt: 2,
    outputs,
    ...(message ? { message } : {}),
  },
});

function viewOf(...records: (DatasetRecord | JobRecord)[]): AccountView {
  const found = new Map(records.map((record) => [record.id, record]));
  return {
    account: '00000000000000a1',
    get: (_kind: string, id: string) => found.get(id),
    list: () => [],
    items: () => ({ datasets: [], collections: [] }),
    changedAt: () => 0,
    nextHid: () => 1,
  } as unknown as AccountView;
}

it("a dataset's state comes from its content, then from its job, and defaults to new", () => {
  const stateWith = (job: JobRecord | undefined, local?: InMemoryActiveJobState) =>
    getComputedDatasetState(viewOf(dataset, ...(job ? [job] : [])), dataset, { ...noActivity, local: () => local })
      .state;
  expect(stateWith(jobWith(outcome('ok', { out: content })))).toBe('ok');
  expect(stateWith(jobWith(outcome('error', { out: { ...content, state: 'error' } })))).toBe('error');
  expect(stateWith(jobWith(outcome('ok', {})))).toBe('error');
  expect(stateWith(jobWith(outcome('failed')))).toBe('error');
  expect(stateWith(jobWith(outcome('deleted')))).toBe('discarded');
  expect(stateWith(jobWith({ cancelled: true }))).toBe('discarded');
  expect(stateWith(jobWith({}))).toBe('new');
  expect(stateWith(jobWith({ attempts: { 1: { executor: 'x', startedAt: 1 } } }))).toBe('queued');
  expect(stateWith(jobWith({}), { state: 'waiting', reason: '' })).toBe('new');
  expect(stateWith(jobWith({}), { state: 'paused', reason: '' })).toBe('paused');
  // The entry that submits the job has not arrived yet.
  expect(stateWith(undefined)).toBe('new');
});

it('the datatype auto resolves to the detected one, and a datatype set by the user is kept', () => {
  const view = viewOf(jobWith(outcome('ok', { out: content })));
  expect(getComputedDatasetState(view, dataset, noActivity).extension).toBe('bed');
  expect(getComputedDatasetState(view, { ...dataset, extension: 'tabular' }, noActivity).extension).toBe('tabular');
});

it('metadata edited by the user overrides detected metadata', () => {
  const view = viewOf(jobWith(outcome('ok', { out: content })));
  const info = getComputedDatasetState(view, { ...dataset, metadata: { columns: 4 } }, noActivity);
  expect(info.metadata).toEqual({ columns: 4, data_lines: 1 });
  expect(info).toMatchObject({ size: 7, info: 'from the content', genomeBuild: '?', updatedAt: 30 });
});

it("a failed job's message is shown as the info of its outputs", () => {
  const view = viewOf(jobWith(outcome('error', {}, 'It ended with code 1.')));
  expect(getComputedDatasetState(view, dataset, noActivity).info).toBe('It ended with code 1.');
});

it("a paused job's reason is shown as the info of its outputs, unless the user set the info", () => {
  const local = { state: 'paused' as const, reason: 'Dataset 3 failed; the job is paused' };
  const paused = { ...noActivity, local: () => local };
  expect(getComputedDatasetState(viewOf(jobWith({})), dataset, paused).info).toBe(local.reason);
  expect(getComputedDatasetState(viewOf(jobWith({})), { ...dataset, info: 'mine' }, paused).info).toBe('mine');
  expect(getComputedDatasetState(viewOf(jobWith(outcome('ok', { out: content }))), dataset, paused).info).toBe(
    content.info,
  );
});

it('a collection has the worst state of its elements', () => {
  const done = { ...dataset, id: '00000000000000d2', job: undefined, output: undefined, content } as DatasetRecord;
  const view = viewOf(dataset, done, jobWith({}));
  const record = {
    id: '00000000000000e1',
    history: dataset.history,
    hid: 1,
    name: 'list',
    collectionType: 'list',
    createdAt: 1,
    applied: 2,
    writtenAt: 2,
    elements: [done.id, dataset.id, '00000000000000ff'].map((id) => ({ identifier: id, kind: 'dataset' as const, id })),
  };
  const info = getComputedCollectionState(view, record, noActivity);
  expect(info).toMatchObject({ state: 'new', states: { ok: 1, new: 1 }, extensions: ['auto', 'bed'], updatedAt: 30 });
  const whole = getComputedCollectionState(view, { ...record, elements: record.elements.slice(0, 1) }, noActivity);
  expect(whole.state).toBe('ok');
});

it('a copy is a valid entry with either the content or the job that will produce it', () => {
  const derivation = { kind: 'dataset-copy', user: JOB, defaults: undefined } as const;
  const to = { id: '00000000000000d9', history: '00000000000000b2', hid: 8, at: 99, sharesJob: true, derivation };
  const finished = buildDatasetCopyDraft(
    viewOf(jobWith(outcome('ok', { out: content }))),
    { ...dataset, tags: ['t'] },
    to,
  );
  expect(logEntrySchemas['dataset.created'].parse(finished?.payload)).toMatchObject({
    id: to.id,
    hid: 8,
    copiedFrom: dataset.id,
    content: { size: 7 },
    tags: ['t'],
    uuid: deriveDatasetUuid(to.id),
  });
  const waiting = buildDatasetCopyDraft(viewOf(jobWith({})), dataset, to);
  expect(logEntrySchemas['dataset.created'].parse(waiting?.payload)).toMatchObject({ job: JOB, output: 'out' });
  expect(buildDatasetCopyDraft(viewOf(jobWith({})), dataset, { ...to, sharesJob: false })).toBeUndefined();
});

it('dataset UUIDs are deterministic and differ between ids', () => {
  const uuid = deriveDatasetUuid('00000000000000d1');
  expect(uuid).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
  expect(deriveDatasetUuid('00000000000000d1')).toBe(uuid);
  expect(deriveDatasetUuid('00000000000000d2')).not.toBe(uuid);
});

it("the time of a job's last local state change is tracked until the job finishes", () => {
  const clock = new ManualClock(1000);
  let notify: (change: { account: string; job: string; state: JobState }) => void = () => {};
  const jobs = {
    local: () => undefined,
    onChange: (listener: typeof notify) => {
      notify = listener;
      return () => {};
    },
  };
  const activity = new UnloggedJobStateChangeTracker({ jobs, clock });
  expect(activity.touchedAt(JOB)).toBe(0);
  clock.advance(500);
  notify({ account: 'a', job: JOB, state: 'paused' });
  expect(activity.touchedAt(JOB)).toBe(1500);
  expect(getComputedDatasetState(viewOf(dataset, jobWith({})), dataset, activity).updatedAt).toBe(1500);
  notify({ account: 'a', job: JOB, state: 'ok' });
  expect(activity.touchedAt(JOB)).toBe(0);
});

it('an error about one uploaded file is not shown on another', () => {
  const found = outcome('ok', { out: { ...content, info: '' } }, 'the other file is damaged');
  const info = (tool: string) => getComputedDatasetState(viewOf(jobWith({ tool, ...found })), dataset, noActivity).info;
  expect(info('__DATA_FETCH__')).toBe('');
  expect(info('cat1')).toBe('the other file is damaged');
});
