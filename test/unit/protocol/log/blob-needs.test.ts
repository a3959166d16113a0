/** Tests the index of blobs that accounts reference, including accounts stored by a version without the index. */
import { afterEach, describe, expect, it } from 'vitest';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import type { AccountLogEntryDefinition } from '../../../../protocol/account/kind.js';
import { ACCOUNT_RECORD_KIND_DEFINITIONS } from '../../../../protocol/account/kinds.js';
import { findBlobsInUnknownFields } from '../../../../protocol/log/blob-needs.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../protocol/log/namespaces.js';
import {
  ACCOUNT,
  collect,
  copyAccountLog,
  datasetCreated,
  historyCreated,
  jobEnded,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

const blob = (letter: string) => `bafkr4i${letter.repeat(52)}`;
const purged = (id: string): DraftLogEntry => ({ type: 'dataset.purged', payload: { id } });

describe('the blobs that an account references', () => {
  it('are those of unpurged datasets, and the time when the last reference ended is recorded', async () => {
    const { log, clock } = await openTestLog();
    const copies = [toHexEntityId(1), toHexEntityId(2)];
    await log.append(ACCOUNT, () => [
      historyCreated(),
      ...copies.map((id, index) => datasetCreated(id, index + 1, { content: singleFileContent(blob('a')) })),
    ]);
    expect(await log.needs.of(blob('a'))).toEqual({ neededBy: new Set([ACCOUNT]), endedAt: undefined });
    await log.append(ACCOUNT, () => [purged(toHexEntityId(1))]);
    expect((await log.needs.of(blob('a'))).neededBy.size).toBe(1);
    clock.ms += 1000;
    await log.append(ACCOUNT, () => [purged(toHexEntityId(2))]);
    expect(await log.needs.of(blob('a'))).toEqual({ neededBy: new Set(), endedAt: clock.ms });
    expect(await log.needs.of(blob('b'))).toEqual({ neededBy: new Set(), endedAt: undefined });
  });

  it("include a job's outputs and logs, but not the outputs of a superseded run", async () => {
    const { log } = await openTestLog();
    const [job, output] = [toHexEntityId(8), toHexEntityId(9)];
    await log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated(output, 1, { job, output: 'out' }),
      jobSubmitted(job, output),
    ]);
    await log.append(ACCOUNT, () => [
      jobEnded(job, { outputs: { out: singleFileContent(blob('a')) }, stdoutBlob: blob('c') }),
    ]);
    expect((await log.needs.of(blob('a'))).neededBy.size).toBe(1);
    await log.append(ACCOUNT, () => [
      jobEnded(job, { attempt: 2, outputs: { out: singleFileContent(blob('b')) }, stdoutBlob: blob('c') }),
    ]);
    const needed = async () => {
      const names: string[] = [];
      for (const name of ['a', 'b', 'c']) if ((await log.needs.of(blob(name))).neededBy.size > 0) names.push(name);
      return names;
    };
    expect(await needed()).toEqual(['b', 'c']);
    await log.append(ACCOUNT, () => [purged(output)]);
    expect(await needed()).toEqual(['c']);
  });

  it('are reported to listeners as soon as they are referenced, including on a holder of the log', async () => {
    const from = await openTestLog();
    const to = await openTestLog({ node: 'node-b' });
    const reported: string[] = [];
    to.log.needs.onNeeded((blobs) => reported.push(...blobs));
    await from.log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated(toHexEntityId(1), 1, { content: singleFileContent(blob('a')) }),
    ]);
    await copyAccountLog(from.log, to.log);
    expect(reported).toEqual([blob('a')]);
    expect((await to.log.needs.of(blob('a'))).neededBy).toEqual(new Set([ACCOUNT]));
    await from.log.append(ACCOUNT, () => [purged(toHexEntityId(1))]);
    await copyAccountLog(from.log, to.log);
    expect((await to.log.needs.of(blob('a'))).neededBy.size).toBe(0);
  });

  it('are indexed for an account that an older version stored without the index', async () => {
    const first = await openTestLog();
    await first.log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated(toHexEntityId(1), 1, { content: singleFileContent(blob('a')) }),
    ]);
    const rows = await collect(first.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob));
    const row = await first.store.get(ACCOUNT_LOG_DB_NAMESPACES.account, ACCOUNT);
    const old = { ...JSON.parse(Buffer.from(row ?? []).toString()), reducer: 7 };
    await first.store.commit([
      ...rows.map(([key]) => ({ ns: ACCOUNT_LOG_DB_NAMESPACES.blob, key, delete: true as const })),
      { ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: ACCOUNT, value: JSON.stringify(old) },
    ]);
    await first.close();
    const { log } = await openTestLog({ folder: first.folder });
    expect((await log.needs.of(blob('a'))).neededBy).toEqual(new Set([ACCOUNT]));
  });

  it('are declared by every record kind whose entries can contain a blob id', () => {
    const naming = Object.entries(ACCOUNT_RECORD_KIND_DEFINITIONS).filter(([, { entries }]) =>
      Object.values<AccountLogEntryDefinition>(entries).some(({ blobs }) => blobs !== 'none'),
    );
    expect(naming.map(([kind]) => kind)).toContain('dataset');
    expect(naming.filter(([, kind]) => !('needs' in kind)).map(([kind]) => kind)).toEqual([]);
  });

  it('include blob ids in entry types and fields that this version does not know', () => {
    const stone = { stone: { blob: blob('s') } };
    expect(findBlobsInUnknownFields({ type: 'sculpture.created', payload: stone })).toEqual([blob('s')]);
    expect(findBlobsInUnknownFields({ type: 'dataset.purged', payload: { id: toHexEntityId(1), ...stone } })).toEqual([
      blob('s'),
    ]);
    expect(findBlobsInUnknownFields({ type: 'upload.carried', payload: { id: 'f'.repeat(32), file: null } })).toEqual(
      [],
    );
  });
});
