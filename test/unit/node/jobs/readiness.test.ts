import { expect, it } from 'vitest';
import { checkInputReadiness } from '../../../../node/jobs/dispatch/readiness.js';
import type { AccountView, CollectionRecord, JobRecord } from '../../../../protocol/account/records.js';

const MAKER = '00000000000000c1';

const job = (change: Partial<JobRecord> = {}): JobRecord => ({
  id: MAKER,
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

function ready(maker: JobRecord) {
  const parts: CollectionRecord = {
    id: '00000000000000e1',
    history: maker.history,
    hid: 4,
    name: 'parts',
    collectionType: 'list',
    elements: [],
    createdAt: 1,
    applied: 1,
    writtenAt: 1,
    discovered: true,
    job: MAKER,
  };
  const records = new Map<string, unknown>([
    [`collection/${parts.id}`, parts],
    [`job/${MAKER}`, maker],
  ]);
  const view = { get: (kind: string, id: string) => records.get(`${kind}/${id}`) } as unknown as AccountView;
  const taker = job({ id: '00000000000000c2', inputs: { parts: [{ kind: 'collection', id: parts.id }] } });
  return checkInputReadiness(view, taker, { peerId: 'here', hasBlob: () => true, isPaused: () => false });
}

it('a job waits for the job that is to find what is in its collection', () => {
  expect(ready(job())).toEqual({ is: 'waiting', reason: 'waiting for collection 4', jobs: [MAKER] });
});

it('a job on data that stays at another node waits, and says where it can run', () => {
  const linked = { node: 'there', nodeName: 'Freiburg', uri: 'gxfiles://runs/a', size: 1, changedAt: 1 };
  const content = { state: 'ok', extension: 'txt', files: [], linked, size: 1, metadata: {} };
  const dataset = { id: '00000000000000d1', name: 'reads', hid: 2, metadata: {}, purged: false, content };
  const view = { get: (kind: string) => (kind === 'dataset' ? dataset : undefined) } as unknown as AccountView;
  const taker = job({ inputs: { reads: [{ kind: 'dataset', id: dataset.id }] } });
  const at = (peerId: string) =>
    checkInputReadiness(view, taker, { peerId, hasBlob: () => false, isPaused: () => false });
  expect(at('there')).toEqual({ is: 'ready' });
  expect(at('here')).toMatchObject({ is: 'paused', reason: expect.stringContaining('stays at Freiburg') });
});

it.each([1, 2])("a job with %i deleted inputs is paused with Galaxy's phrase for that cause", (count) => {
  const view = {
    get: (kind: string, id: string) => (kind === 'dataset' ? { id, hid: Number(id), deleted: true } : undefined),
  } as unknown as AccountView;
  const reads = ['1', '2'].slice(0, count).map((id) => ({ kind: 'dataset' as const, id }));
  const facts = { peerId: 'here', hasBlob: () => true, isPaused: () => false };
  expect(checkInputReadiness(view, job({ inputs: { reads } }), facts)).toMatchObject({
    is: 'paused',
    reason: expect.stringContaining('was deleted before the job started'),
  });
});

it('every job in a chain of paused jobs names the first cause, once', () => {
  const view = {
    get: (kind: string, id: string) => (kind === 'dataset' ? { id, hid: 7, job: 'upstream' } : undefined),
  } as unknown as AccountView;
  const taker = job({ inputs: { reads: [{ kind: 'dataset', id: '7' }] } });
  const after = (reason: string) =>
    checkInputReadiness(view, taker, {
      peerId: 'here',
      hasBlob: () => true,
      isPaused: () => true,
      whyPaused: () => reason,
    });
  const reason = 'waiting for dataset 7, whose job is paused. First cause: Dataset 1 was deleted';
  expect(after('Dataset 1 was deleted')).toMatchObject({ is: 'paused', reason });
  expect(after(reason)).toMatchObject({ is: 'paused', reason });
});

it('a job waits for the chromosome lengths of a custom build that its input is marked with', () => {
  const content = { state: 'ok', extension: 'txt', files: [{ blob: 'reads' }], size: 1, metadata: {} };
  const dataset = { id: '00000000000000d1', name: 'reads', hid: 2, metadata: {}, genomeBuild: 'mine', content };
  const build = { key: 'mine', lengths: { blob: 'lengths', size: 1 }, deleted: false };
  const view = {
    get: (kind: string) => (kind === 'dataset' ? dataset : undefined),
    list: () => [build],
  } as unknown as AccountView;
  const taker = job({ inputs: { reads: [{ kind: 'dataset', id: dataset.id }] } });
  const facts = { peerId: 'here', hasBlob: (blob: string) => blob === 'reads', isPaused: () => false };
  expect(checkInputReadiness(view, taker, facts)).toMatchObject({ is: 'fetching', blobs: ['lengths'] });
  expect(checkInputReadiness(view, taker, { ...facts, hasBlob: () => true })).toEqual({ is: 'ready' });
});

it('a job whose collection was found to be empty is ready', () => {
  expect(ready(job(outcome('ok')))).toEqual({ is: 'ready' });
});

it('a job whose collection could not be made is paused, with the reason', () => {
  expect(ready(job(outcome('error', 'no space left')))).toEqual({
    is: 'paused',
    reason: 'collection 4 could not be made: no space left',
    jobs: [MAKER],
  });
});
