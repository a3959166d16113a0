/** Entries that are stored in parts: their atomicity, replication and rebuilding, and the release gate. */
import { afterEach, expect, it } from 'vitest';
import type { AccountLogEntry, DraftLogEntry } from '../../../../protocol/account/entry.js';
import { deleteAccountRecordsAndIndexes, listBlobIdsInAccountLog } from '../../../../protocol/erasure/log-rows.js';
import { joinLongEntries, splitLongEntry } from '../../../../protocol/log/long-entries.js';
import { decodeLogEntryPayload, encodeLogEntryPayload } from '../../../../protocol/log/segment.js';
import { ReleaseGate } from '../../../../protocol/releases/gate.js';
import { createDeferred } from '../../../../protocol/runtime/waiting/deferred.js';
import {
  ACCOUNT,
  collect,
  datasetCreated,
  historyCreated,
  historyRenamed,
  jobEnded,
  jobSubmitted,
  openTestLog,
  readMissingBatches,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

const JOB = toHexEntityId(0xabc);
const createGate = (isStandalone: boolean, persist = async () => {}) =>
  new ReleaseGate({ stored: undefined, persist, isStandalone: () => isStandalone });
const blobOf = (number: number) =>
  `bafkr4i${[...String(number).padStart(52, '0')].map((digit) => 'abcdefghij'[Number(digit)]).join('')}`;
const BLOBS = Array.from({ length: 1000 }, (_, index) => blobOf(index));
const OUTPUTS = Object.fromEntries(BLOBS.map((blob, index) => [`out${index}`, singleFileContent(blob)]));

function longJob(text = 'x'.repeat(100_000)): DraftLogEntry {
  const { type, payload } = jobSubmitted(JOB, toHexEntityId(1));
  return { type, payload: { ...payload, params: { text } } };
}

/** Stores a payload as a writer would, without checking it. */
function toStored({ type, payload }: DraftLogEntry): AccountLogEntry[] {
  return splitLongEntry({ type, bytes: encodeLogEntryPayload(payload) }).map(({ type, bytes }, index) => ({
    ...{ account: ACCOUNT, epoch: 1, writer: ACCOUNT, seq: index + 1, time: '', version: 1 },
    type,
    payload: decodeLogEntryPayload(bytes) as AccountLogEntry['payload'],
  }));
}

it.each(['"\\', 'é€😀', 'a,', '\ud800'])(
  'a long text of %j comes back whole from parts that fit into an entry',
  (unit) => {
    const stored = toStored(longJob(unit.repeat(50_000)));
    for (const { payload } of stored) expect(encodeLogEntryPayload(payload).length).toBeLessThanOrEqual(65_536);
    expect(joinLongEntries(stored, () => undefined).at(-1)).toMatchObject(longJob(unit.repeat(50_000)));
  },
);

it('a long entry has no effect if a part is not its own, or if only a home may write it', () => {
  const [first, ...rest] = toStored(longJob()) as [AccountLogEntry, ...AccountLogEntry[]];
  const lastOf = (entries: AccountLogEntry[]) => joinLongEntries(entries, () => undefined).at(-1)?.type;
  expect(lastOf([{ ...first, ...historyCreated() }, ...rest])).toBe('log.joined');
  expect(lastOf([{ ...first, payload: { text: '[' } }, ...rest])).toBe('log.joined');
  expect(lastOf(toStored({ type: 'key.created', payload: { id: JOB } }))).toBe('log.joined');
});

it('a holder applies a long outcome only with its last entry, also across a restart, and then retains its files', async () => {
  const home = await openTestLog({ releaseGate: createGate(true) });
  const output = datasetCreated(toHexEntityId(1), 1, { job: JOB, output: 'out999' });
  await home.log.append(ACCOUNT, () => [historyCreated(), longJob(), output, jobEnded(JOB, { outputs: OUTPUTS })]);
  let holder = await openTestLog({ node: 'node-b' });
  const batches = await readMissingBatches(home.log, holder.log, ACCOUNT, 1);
  for (const batch of batches.slice(0, -2)) await holder.log.receive(batch);
  const job = (await holder.log.view(ACCOUNT)).get('job', JOB);
  expect([job?.params, job?.outcome]).toEqual([longJob().payload.params, undefined]);

  await holder.close();
  holder = await openTestLog({ node: 'node-b', folder: holder.folder });
  const announced: AccountLogEntry[] = [];
  holder.log.onApplied(({ entries }) => announced.push(...entries));
  // The last part is not on the disk yet when the entry that completes it arrives.
  await Promise.all(batches.slice(-2).map((batch) => holder.log.receive(batch)));
  expect((await holder.log.view(ACCOUNT)).get('job', JOB)?.outcome?.outputs).toEqual(OUTPUTS);
  const last = announced.at(-1) as AccountLogEntry;
  expect(last).toMatchObject({ type: 'job.outcome', payload: { outputs: OUTPUTS } });
  expect(await holder.log.entry(last, last.seq)).toEqual(last);
  expect((await holder.log.needs.of(blobOf(999))).neededBy).toEqual(new Set([ACCOUNT]));
  expect(await collect(listBlobIdsInAccountLog(holder.store, ACCOUNT))).toEqual(BLOBS);

  await deleteAccountRecordsAndIndexes(holder.store, ACCOUNT);
  await holder.close();
  const rebuilt = await openTestLog({ node: 'node-b', folder: holder.folder });
  expect((await rebuilt.log.view(ACCOUNT)).get('job', JOB)?.outcome?.outputs).toEqual(OUTPUTS);
});

it('a holder releases the files of a long outcome when their datasets are purged, also after a rebuild', async () => {
  const home = await openTestLog({ releaseGate: createGate(true) });
  const output = datasetCreated(toHexEntityId(1), 1, { job: JOB, output: 'out999' });
  await home.log.append(ACCOUNT, () => [historyCreated(), longJob(), output, jobEnded(JOB, { outputs: OUTPUTS })]);
  await home.log.append(ACCOUNT, () => [{ type: 'dataset.purged', payload: { id: toHexEntityId(1) } }]);
  const holder = await openTestLog({ node: 'node-b' });
  for (const batch of await readMissingBatches(home.log, holder.log, ACCOUNT)) await holder.log.receive(batch);
  expect(await collect(holder.log.needs.all())).toEqual([]);

  await deleteAccountRecordsAndIndexes(holder.store, ACCOUNT);
  await holder.close();
  const rebuilt = await openTestLog({ node: 'node-b', folder: holder.folder });
  expect((await rebuilt.log.view(ACCOUNT)).get('dataset', toHexEntityId(1))?.purged).toBe(true);
  expect(await collect(rebuilt.log.needs.all())).toEqual([]);
});

it("a member writes nothing of an append with a long entry while the network's gate is shut", async () => {
  const { log } = await openTestLog({ releaseGate: createGate(false) });
  expect(log.acceptsLongEntries).toBe(false);
  await expect(log.append(ACCOUNT, () => [historyCreated(), longJob()])).rejects.toMatchObject({
    code: 'release/needs-gate',
  });
  expect(await log.vector(ACCOUNT)).toEqual({});
});

it('a standalone node stores its gate before a long entry, and later appends wait for that entry', async () => {
  const [asked, stored] = [createDeferred(), createDeferred()];
  const releaseGate = createGate(true, () => {
    asked.end();
    return stored.ended;
  });
  const { log } = await openTestLog({ releaseGate });
  await log.append(ACCOUNT, () => [historyCreated()]);
  expect(releaseGate.isOpen).toBe(false);
  const first = log.append(ACCOUNT, () => [longJob()]);
  await asked.ended;
  const second = log.append(ACCOUNT, (view) => [historyRenamed(view.get('job', JOB) ? 'after' : 'before')]);
  expect((await log.view(ACCOUNT)).get('job', JOB)).toBeUndefined();
  stored.end();
  await first;
  expect((await second).entries[0]?.payload.name).toBe('after');
});

it('an entry over 32 MiB is rejected', async () => {
  const { log } = await openTestLog({ releaseGate: createGate(true) });
  await expect(log.append(ACCOUNT, () => [longJob('x'.repeat(2 ** 25))])).rejects.toMatchObject({
    code: 'log/too-large',
  });
});
