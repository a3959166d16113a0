/** Tests the console output of a job in a lent slot. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import {
  LENT_JOB_CONSOLE_TIMEOUT_MS,
  OffloadedJobConsole,
  type OffloadedJobConsoleDeps,
  readBorrowedJobConsole,
} from '../../../../../node/jobs/lending/console.js';
import { getJobRunFolderPaths } from '../../../../../node/jobs/run-spec.js';
import { type LentJobConsoleRequest, readLentJobConsoleCall } from '../../../../../protocol/calls/lending.js';
import { raceWithAbortSignal } from '../../../../../protocol/runtime/waiting/deadline.js';
import { ANNA_ACCOUNT_ID } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { LendingNodePair } from './pair.js';

afterEach(() => LendingNodePair.removeAll());

const ALL = { position: 0, length: Number.POSITIVE_INFINITY };

async function lendPrinting(text: string) {
  const pair = await LendingNodePair.create();
  const { home, peer } = pair;
  const { job } = await pair.lent();
  const { stdout } = getJobRunFolderPaths(peer.jobs.runFolder(job) ?? '');
  mkdirSync(dirname(stdout), { recursive: true });
  writeFileSync(stdout, text);
  const lender = { side: peer.jobs.jobSide, jobs: peer.jobs, homeOf: async () => 'new-home' };
  const askAs = (caller: string, request: LentJobConsoleRequest) =>
    readBorrowedJobConsole(lender, caller, readLentJobConsoleCall.request.parse(request));
  const connect = (ask: OffloadedJobConsoleDeps['ask']) => {
    home.jobs.lentConsole = new OffloadedJobConsole({ side: home.jobs.jobSide, ask });
  };
  connect((_lender, request) => askAs(home.node, request));
  return { pair, job, jobs: home.jobs, askAs, connect };
}

it('the home reads any range of it, also one that needs several calls', async () => {
  const text = `${'é🧬'.repeat(100_000)}end`;
  const { jobs, job } = await lendPrinting(text);
  expect(await jobs.liveLog(job, 'stdout', { position: 300_000, length: 50 })).toBe('end');
  expect((await jobs.liveLog(job, 'stdout', ALL)) === text).toBe(true);
  expect(await jobs.liveLog(job, 'stderr', ALL)).toBe('');
});

it("the lender gives it only to the node that offered the attempt and to the account's home", async () => {
  const { askAs, job } = await lendPrinting('private');
  const request = { account: ANNA_ACCOUNT_ID, job, attempt: 1, log: 'stdout', position: 0, length: 99 } as const;
  expect([await askAs('node-a', request), await askAs('new-home', request)]).toEqual(['private', 'private']);
  expect(await askAs('stranger', request)).toBeUndefined();
  expect(await askAs('node-a', { ...request, attempt: 2 })).toBeUndefined();
  // The home of another account must not get it by naming that account.
  expect(await askAs('new-home', { ...request, account: 'f'.repeat(16) })).toBeUndefined();
});

it('is empty if the lender lacks the call or does not respond in time', async () => {
  const { pair, jobs, job, connect } = await lendPrinting('text');
  connect(() => Promise.reject(new Error('unknown method')));
  expect(await jobs.liveLog(job, 'stdout', ALL)).toBe('');
  connect((_lender, _request, signal) => raceWithAbortSignal(new Promise(() => {}), signal));
  const reads = Promise.all([jobs.liveLog(job, 'stdout', ALL), jobs.liveLog(job, 'stderr', ALL)]);
  await new Promise(setImmediate);
  pair.clock.advance(LENT_JOB_CONSOLE_TIMEOUT_MS);
  expect(await reads).toEqual(['', '']);
});
