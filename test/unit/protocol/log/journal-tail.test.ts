import { afterEach, describe, expect, it, vi } from 'vitest';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import {
  ACCOUNT,
  historyCreated,
  historyRenamed,
  openTestLog,
  removeTestLogs,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

/** Reads a range in every way that replication does. */
async function readRange(log: AccountLog, writer: string, from: number, through: number, bytesMax = 1e6) {
  const key = { account: ACCOUNT, epoch: 1, writer };
  const run = await log.read(key, from, bytesMax, through);
  return {
    run: { ...run, entries: run?.entries.map((bytes) => Buffer.from(bytes).toString('hex')) },
    items: await log.journal(writer, from, through - from + 1),
    entry: await log.entry(key, through),
    writers: await log.writers(),
  };
}

describe('the latest entries of a journal', () => {
  it('are replicated without reading the store, and only after their fsync', async () => {
    const { log, store } = await openTestLog();
    await log.append(ACCOUNT, () => [historyCreated()]);
    await log.writers();
    await log.append(ACCOUNT, () => [historyRenamed('a')]);
    const reads = [vi.spyOn(store, 'get'), vi.spyOn(store, 'iterate')];
    const appending = log.append(ACCOUNT, () => [historyRenamed('b')]);
    const { run, writers } = await readRange(log, log.writer, 1, 2);
    expect([run.entries?.length, writers]).toEqual([2, [{ writer: log.writer, last: 2 }]]);
    expect(await log.journal(log.writer, 1, 10)).toHaveLength(2);
    await appending;
    expect(await log.journal(log.writer, 1, 10)).toHaveLength(3);
    for (const read of reads) expect(read).not.toHaveBeenCalled();
  });

  it('are all offered when an earlier commit is reported last', async () => {
    const { log, store } = await openTestLog();
    await log.append(ACCOUNT, () => [historyCreated()]);
    await log.writers();
    const commit = store.commit.bind(store);
    vi.spyOn(store, 'commit').mockImplementationOnce(async (ops) => {
      await commit(ops);
      await log.append(ACCOUNT, () => [historyRenamed('later')]);
    });
    await log.append(ACCOUNT, () => [historyRenamed('earlier')]);
    expect(await log.writers()).toEqual([{ writer: log.writer, last: 3 }]);
    expect(await log.journal(log.writer, 2, 10)).toHaveLength(2);
  });

  it('equal those on disk, also for ranges that exceed the cache, the journal or a size limit', async () => {
    const first = await openTestLog();
    const { writer } = first.log;
    await first.log.append(ACCOUNT, () => [historyCreated()]);
    await first.log.append(ACCOUNT, () => Array.from({ length: 2099 }, (_, index) => historyRenamed(`${index}`)));
    const readAll = (log: AccountLog) =>
      Promise.all([
        readRange(log, writer, 40, 60),
        readRange(log, writer, 2000, 2010),
        readRange(log, writer, 2000, 2010, 200),
        readRange(log, writer, 2099, 2105),
      ]);
    const cached = await readAll(first.log);
    await first.close();
    expect(cached).toEqual(await readAll((await openTestLog({ folder: first.folder })).log));
  });
});
