import { readdir, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { BulkAccountLogWriteService } from '../../../../node/data/bulk/changes.js';
import type { HistoryArchiveSource } from '../../../../node/data/model-store/import-job.js';
import { DEFAULT_TRANSFER_LIMITS } from '../../../../node/jobs/queue/transfer-allowance.js';
import {
  DOWNLOADED_ARCHIVES_PER_ACCOUNT_MAX,
  HistoryImporter,
  type HistoryImporterDeps,
} from '../../../../node/jobs/upload/history-importer.js';
import { getJobRunRequirements } from '../../../../protocol/account/needs.js';
import { fetchFailureErrors } from '../../../../protocol/blobs/fetch-failure.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { createDeferred } from '../../../../protocol/runtime/waiting/deferred.js';
import {
  ANNA_ACCOUNT_ID as ANNA,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { createFileSourceGuards } from '../../../fixtures/node/standalone-guards.js';
import { PROCESS_HANG_MS } from '../../../support/deadlines.js';
import { buildHistoryArchive, startArchiveServer } from '../../../support/history-import.js';

/** Enough datasets for several slices. */
const TEXTS = Array.from({ length: 150 }, (_, index) => `line ${index % 3}\n`);
const ARCHIVE = buildHistoryArchive('reads', TEXTS);

let server: Awaited<ReturnType<typeof startArchiveServer>>;
let node: JobManagerFixture;
let replacements: Partial<HistoryImporterDeps>;

beforeEach(async () => {
  server = await startArchiveServer(ARCHIVE);
  replacements = {};
  node = await JobManagerFixture.create();
  // The fixture opens its stores anew at each start.
  node.deps.historyImporter = { run: (...job) => createImporter().run(...job) };
  await node.open();
});
afterEach(async () => {
  server.close();
  await removeJobFixtures();
});

function createImporter(): HistoryImporter {
  const { log, store, leases, blobs } = node;
  const common = { log, leases, ids: { next: nextId }, clock: systemClock, logger: silentLogger };
  return new HistoryImporter(
    {
      ...common,
      ...createFileSourceGuards(node.node),
      blobs,
      changes: new BulkAccountLogWriteService({ ...common, store, secrets: undefined, whenHere: async () => {} }),
      datatypes: { get: () => undefined },
      bringBlob: () => Promise.reject(new Error('there is no other node')),
      sourceDeps: () => ({ clock: systemClock, privateHosts: ['127.0.0.1'] }),
      isStaying: () => false,
      requestReturn: () => {},
      requireRoom: async () => {},
      ...replacements,
    },
    { executor: node.node, folder: join(node.folder, 'jobs'), bytesMax: 2 ** 30 },
  );
}

const submit = (source: HistoryArchiveSource) => node.jobs.submitImport(ANNA, { source, keepsName: false });
const submitUrl = (path = '/reads.tar') => submit({ kind: 'url', url: server.url + path });
const waitFor = (check: () => unknown) => vi.waitFor(check, { timeout: PROCESS_HANG_MS, interval: 5 });
const untilHalfway = (job: string) =>
  node.until(() => /^downloading the archive \(.* of /.test(node.jobs.local(job)?.reason ?? '') || undefined);

async function submitUploaded() {
  const archive = await node.blobs.put(Readable.from([ARCHIVE]));
  const isRetained = async () => (await node.log.needs.of(archive.blob)).neededBy.has(ANNA);
  return { job: await submit({ kind: 'file', name: 'reads.tar', ...archive }), isRetained };
}

async function listHistories() {
  const view = await node.view();
  return [...view.list('history')].map(({ id, name, deleted }) => ({
    name,
    deleted,
    items: view.itemIds(id, 'dataset').length,
  }));
}

const WHOLE = [{ name: 'imported from archive: reads', deleted: false, items: TEXTS.length }];

/** Takes the account away as soon as the first slice of a history is written. */
async function moveAwayWhileWriting(): Promise<string> {
  const { ended, end } = createDeferred();
  const stop = node.log.onApplied(({ entries }) => {
    if (!entries.some(({ type }) => type === 'history.created')) return;
    node.leases.set(ANNA, undefined);
    void node.jobs.across.release(ANNA).then(end);
  });
  const job = await submitUrl();
  await ended;
  stop();
  return job;
}

async function moveBack(): Promise<void> {
  node.leases.set(ANNA, 3);
  await node.jobs.across.adopt(ANNA);
}

it('reports its progress without a slot, and is no reason for a stop or a drain to wait', async () => {
  server.isHolding = true;
  const job = await submitUrl();
  await untilHalfway(job);
  expect(node.jobs.local(job)?.state).toBe('running');
  expect([node.jobs.running(), node.jobs.uploadsLeft, await listHistories()]).toEqual([[], 0, []]);
  expect(node.jobs.counts()).toMatchObject({ queued: 0, running: 0 });
  expect((await node.view()).openJobs().map(getJobRunRequirements)).toEqual([[]]);
  server.release();
  expect(await node.ended(job)).toMatchObject({ state: 'ok', exitCode: 0 });
  expect(await listHistories()).toEqual(WHOLE);
  const view = await node.view();
  const last = view.items(view.get('job', job)?.history ?? '').datasets.find(({ hid }) => hid === 150);
  expect(String(await node.bytes(last?.id ?? ''))).toBe(TEXTS.at(-1));
  await waitFor(async () => expect(await readdir(join(node.folder, 'jobs'))).toEqual(['spool']));
});

it("waits for the account's allowance of downloads, unless its archive was uploaded", async () => {
  server.isHolding = true;
  for (let count = 0; count < DEFAULT_TRANSFER_LIMITS.transfersPerAccountMax; count++)
    await untilHalfway(await submitUrl());
  const last = await submit({ kind: 'url', url: 'gxfiles://lab/reads.tar', node: node.node });
  expect(await node.ended((await submitUploaded()).job)).toMatchObject({ state: 'ok' });
  expect(node.jobs.local(last)?.reason).toBe('waiting to download; each user may run 4 downloads at a time');
  expect(await node.jobs.transfers.describeBoundImports()).toBe(
    `the account ${ANNA} from 127.0.0.1 (4); the account ${ANNA} from gxfiles://lab`,
  );
  expect(node.jobs.transfers.count()).toBe(5);
});

it.each(['ok', 'error'])('waits at a home that may not read the host, and ends as %s', async (state) => {
  const returns = new Set<string>();
  const requestReturn = (account: string, peer: string) => void returns.add(`${account} to ${peer}`);
  replacements = { sourceDeps: () => ({ clock: systemClock }), isStaying: () => true, requestReturn };
  const job = await submit({ kind: 'url', url: `${server.url}/reads.tar`, node: 'node-b' });
  await waitFor(() => expect(node.jobs.local(job)?.reason).toMatch(/^waiting for your account .* private network/));
  expect([...returns]).toEqual([`${ANNA} to node-b`]);
  // Either the account is at a node that may read the host, or the first node has left.
  replacements = state === 'ok' ? { isStaying: () => true } : { ...replacements, isStaying: () => false };
  expect(await node.ended(job)).toMatchObject({ state });
});

it('reads a file source only at the institution where it was chosen', async () => {
  await writeFile(join(node.folder, 'reads.tar'), ARCHIVE);
  await utimes(join(node.folder, 'reads.tar'), 1, 1);
  replacements = createFileSourceGuards(node.node, [{ id: 'lab', label: 'Lab', doc: '', folder: node.folder }]);
  const url = 'gxfiles://lab/reads.tar';
  const foreign = await node.ended(await submit({ kind: 'url', url, node: 'node-b' }));
  expect(foreign.message).toContain("was chosen at another institution's server");
  await node.ended(await submit({ kind: 'url', url, node: node.node }));
  expect(await listHistories()).toEqual(WHOLE);
});

it.each(['close', 'crash'] as const)('begins again after a %s during the download', async (stop) => {
  server.isHolding = true;
  const job = await submitUrl();
  await untilHalfway(job);
  await node[stop]();
  server.isHolding = false;
  await node.open();
  expect(await node.ended(job)).toMatchObject({ state: 'ok' });
  expect(await listHistories()).toEqual(WHOLE);
});

it('marks a half-written history as incomplete, and the next home completes it without duplicates', async () => {
  const job = await moveAwayWhileWriting();
  const [half] = await listHistories();
  expect(half).toMatchObject({ name: 'Incomplete import: imported from archive: reads', deleted: true });
  expect(half?.items).toBeLessThan(TEXTS.length);
  // The files that were written count towards the quota by now.
  replacements = { requireRoom: () => Promise.reject(new Error('over quota')) };
  await moveBack();
  expect(await node.ended(job)).toMatchObject({ state: 'ok' });
  expect(await listHistories()).toEqual(WHOLE);
});

it('does not mix two archives if the file has changed between two attempts', async () => {
  const job = await moveAwayWhileWriting();
  const half = await listHistories();
  server.archive = buildHistoryArchive('reads', TEXTS.toReversed());
  await moveBack();
  expect((await node.ended(job)).message).toMatch(/has changed since.* Purge "Incomplete import: /);
  expect(await listHistories()).toEqual(half);
});

it('retains an uploaded archive until the history is whole', async () => {
  node.jobs.stopTaking();
  const { job, isRetained } = await submitUploaded();
  expect(await isRetained()).toBe(true);
  await node.crash();
  await node.open();
  await node.ended(job);
  expect([await listHistories(), await isRetained()]).toEqual([WHOLE, false]);
});

it('releases an uploaded archive when the job is cancelled', async () => {
  node.jobs.stopTaking();
  const { job, isRetained } = await submitUploaded();
  await node.jobs.cancel(ANNA, job);
  expect([(await node.ended(job)).state, await isRetained()]).toEqual(['deleted', false]);
});

it('waits for an archive at a former home, and fails if it is lost', async () => {
  const elsewhere = await (await (await JobManagerFixture.create('node-b')).open()).blobs.put(Readable.from([ARCHIVE]));
  const { blob } = elsewhere;
  const errors = [
    fetchFailureErrors('not-sent', { blob, reason: 'Uppsala is away' }),
    fetchFailureErrors('lost', { blob }),
  ];
  replacements = { bringBlob: () => Promise.reject(errors.shift()) };
  const job = await submit({ kind: 'file', name: 'reads.tar', ...elsewhere });
  await node.until(() => node.jobs.local(job)?.reason.endsWith('archive: Uppsala is away') || undefined);
  expect((await node.ended(job)).message).toMatch(/no longer available: the file is lost.* Upload it again/);
  expect((await node.log.needs.of(blob)).neededBy.size).toBe(0);
});

it.each([
  ['a cancellation', (job: string) => node.jobs.cancel(ANNA, job)],
  ['an erasure', () => node.jobs.erase(ANNA, async () => {}, new AbortController().signal)],
])('%s ends the download, and leaves nothing', async (_name, end) => {
  server.isHolding = true;
  const job = await submitUrl();
  await untilHalfway(job);
  await end(job);
  await waitFor(() => expect(server.countConnected()).toBe(0));
  await waitFor(async () => expect(await readdir(join(node.folder, 'jobs'))).toEqual(['spool']));
  expect([node.jobs.local(job), await listHistories()]).toEqual([undefined, []]);
});

it("notifies the user of a failure, without the URL's secrets", async () => {
  const outcome = await node.ended(await submitUrl('/missing.tar?token=hush'));
  const notifications = [...(await node.view()).list('notification')];
  const cause = expect.stringMatching(/missing\.tar.* could not be fetched: .*404/);
  expect(outcome).toMatchObject({ state: 'error', message: cause });
  expect(notifications).toMatchObject([{ content: { subject: 'The import of a history failed', message: cause } }]);
  expect(JSON.stringify([outcome, notifications])).not.toContain('hush');
});

it('fails after the node has crashed three times while it unpacked the archive', async () => {
  let job: string | undefined;
  for (let crashes = 0; crashes < 3; crashes++) {
    const [reached, crashed] = [createDeferred(), createDeferred()];
    const hang = async (_account: string, bytes?: number) => {
      if (!bytes) return;
      reached.end();
      await crashed.ended;
    };
    replacements = { requireRoom: hang };
    if (job === undefined) job = await submitUrl();
    else await node.open();
    await reached.ended;
    await node.store.close();
    crashed.end();
    await node.crash().catch(() => node.jobs.stop());
  }
  await node.open();
  expect((await node.ended(job ?? '')).message).toContain('stopped unexpectedly 3 times');
});

it("downloads only a few of an account's archives ahead of their unpacking", async () => {
  const unpacking = createDeferred();
  server.archive = buildHistoryArchive('reads', ['ACGT\n']);
  replacements = { requireRoom: async (_account, bytes) => (bytes ? unpacking.ended : undefined) };
  const importer = createImporter();
  Object.assign(node.deps.historyImporter ?? {}, { run: importer.run.bind(importer) });
  const jobs: string[] = [];
  while (jobs.length <= DOWNLOADED_ARCHIVES_PER_ACCOUNT_MAX) jobs.push(await submitUrl());
  const reasons = () => jobs.map((job) => node.jobs.local(job)?.reason ?? '');
  await waitFor(() =>
    expect(reasons().filter((reason) => /unpack/.test(reason)).length).toBeGreaterThanOrEqual(jobs.length - 1),
  );
  const last = reasons().at(-1);
  unpacking.end();
  for (const job of jobs) expect(await node.ended(job)).toMatchObject({ state: 'ok' });
  expect(last).toBe('waiting for your earlier imports');
});
