import { expect, it } from 'vitest';
import { checkInputReadiness } from '../../../../node/jobs/dispatch/inputs/readiness.js';
import type { AccountView, CollectionRecord, JobRecord } from '../../../../protocol/account/records.js';

const PRODUCER = '00000000000000c1';

const job = (change: Partial<JobRecord> = {}): JobRecord => ({
  id: PRODUCER,
  tool: 'pieces',
  toolVersion: '1',
  history: '00000000000000b1',
  params: {},
  inputs: {},
  outputs: {},
  createdAt: 1,
  attempts: {},
  cancelled: false,
  applied: 1,
  writtenAt: 1,
  ...change,
});

const outcome = (state: 'ok' | 'error', message?: string): Partial<JobRecord> => ({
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
    outputs: {},
    ...(message ? { message } : {}),
  },
});

function checkConsumer(producer: JobRecord) {
  const parts: CollectionRecord = {
    id: '00000000000000e1',
    history: producer.history,
    hid: 4,
    name: 'parts',
    collectionType: 'list',
    elements: [],
    createdAt: 1,
    applied: 1,
    writtenAt: 1,
    discovered: true,
    job: PRODUCER,
  };
  const records = new Map<string, unknown>([
    [`collection/${parts.id}`, parts],
    [`job/${PRODUCER}`, producer],
  ]);
  const view = { get: (kind: string, id: string) => records.get(`${kind}/${id}`) } as unknown as AccountView;
  const consumer = job({ id: '00000000000000c2', inputs: { parts: [{ kind: 'collection', id: parts.id }] } });
  return checkInputReadiness(view, consumer, { peerId: 'here', hasBlob: () => true, isPaused: () => false });
}

it('a job waits for the job that populates its input collection', () => {
  expect(checkConsumer(job())).toEqual({ is: 'waiting', reason: 'waiting for collection 4', jobs: [PRODUCER] });
});

it('a job whose input is a linked file on another node is paused, naming that node', () => {
  const linked = { node: 'there', nodeName: 'Freiburg', uri: 'gxfiles://runs/a', size: 1, changedAt: 1 };
  const content = { state: 'ok', extension: 'txt', files: [], linked, size: 1, metadata: {} };
  const dataset = { id: '00000000000000d1', name: 'reads', hid: 2, metadata: {}, purged: false, content };
  const view = { get: (kind: string) => (kind === 'dataset' ? dataset : undefined) } as unknown as AccountView;
  const consumer = job({ inputs: { reads: [{ kind: 'dataset', id: dataset.id }] } });
  const at = (peerId: string) =>
    checkInputReadiness(view, consumer, { peerId, hasBlob: () => false, isPaused: () => false });
  expect(at('there')).toEqual({ is: 'ready' });
  expect(at('here')).toMatchObject({ is: 'paused', reason: expect.stringContaining('is a linked file at Freiburg') });
});

it.each([1, 2])("a job with %i deleted inputs is paused with Galaxy's phrase for that cause", (count) => {
  const view = {
    get: (kind: string, id: string) => (kind === 'dataset' ? { id, hid: Number(id), deleted: true } : undefined),
  } as unknown as AccountView;
  const reads = ['1', '2'].slice(0, count).map((id) => ({ kind: 'dataset' as const, id }));
  const context = { peerId: 'here', hasBlob: () => true, isPaused: () => false };
  expect(checkInputReadiness(view, job({ inputs: { reads } }), context)).toMatchObject({
    is: 'paused',
    reason: expect.stringContaining('was deleted before the job started'),
  });
});

it('every job in a chain of paused jobs names the first cause, once', () => {
  const view = {
    get: (kind: string, id: string) => (kind === 'dataset' ? { id, hid: 7, job: 'upstream' } : undefined),
  } as unknown as AccountView;
  const consumer = job({ inputs: { reads: [{ kind: 'dataset', id: '7' }] } });
  const after = (reason: string) =>
    checkInputReadiness(view, consumer, {
      peerId: 'here',
      hasBlob: () => true,
      isPaused: () => true,
      whyPaused: () => reason,
    });
  const reason = 'waiting for dataset 7, whose job is paused. First cause: Dataset 1 was deleted';
  expect(after('Dataset 1 was deleted')).toMatchObject({ is: 'paused', reason });
  expect(after(reason)).toMatchObject({ is: 'paused', reason });
});

it("a job waits for the chromosome lengths of its input's custom build", () => {
  const content = { state: 'ok', extension: 'txt', files: [{ blob: 'reads' }], size: 1, metadata: {} };
  const dataset = { id: '00000000000000d1', name: 'reads', hid: 2, metadata: {}, genomeBuild: 'mine', content };
  const build = { key: 'mine', lengths: { blob: 'lengths', size: 1 }, deleted: false };
  const view = {
    get: (kind: string) => (kind === 'dataset' ? dataset : undefined),
    list: () => [build],
  } as unknown as AccountView;
  const consumer = job({ inputs: { reads: [{ kind: 'dataset', id: dataset.id }] } });
  const context = { peerId: 'here', hasBlob: (blob: string) => blob === 'reads', isPaused: () => false };
  expect(checkInputReadiness(view, consumer, context)).toMatchObject({ is: 'fetching', blobs: ['lengths'] });
  expect(checkInputReadiness(view, consumer, { ...context, hasBlob: () => true })).toEqual({ is: 'ready' });
});

it('a job whose collection was found to be empty is ready', () => {
  expect(checkConsumer(job(outcome('ok')))).toEqual({ is: 'ready' });
});

it('a job whose input collection could not be created is paused with the reason', () => {
  expect(checkConsumer(job(outcome('error', 'no space left')))).toEqual({
    is: 'paused',
    reason: 'collection 4 could not be created: no space left',
    jobs: [PRODUCER],
  });
});
