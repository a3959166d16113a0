import { afterEach, expect, it } from 'vitest';
import { EarlyHeartbeats } from '../../../../node/peers/early-heartbeats.js';
import { UnreportedAccountLogHeads } from '../../../../node/peers/written-heads.js';
import {
  ACCOUNT,
  historyCreated,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

afterEach(removeTestLogs);

it('reports a stream of jobs once a second, and any other change within 100 ms', () => {
  const clock = new ManualClock();
  let sent = 0;
  const early = new EarlyHeartbeats(clock, () => sent++);
  const countInTenSeconds = (...writes: boolean[]) => {
    sent = 0;
    for (let step = 0; step < 100; step++) {
      for (const canWait of writes) early.schedule(canWait);
      clock.advance(100);
    }
    return sent;
  };
  countInTenSeconds(true);
  expect(countInTenSeconds(true)).toBe(10);
  expect(countInTenSeconds(true, false, true)).toBe(100);
  expect(countInTenSeconds()).toBe(0);
});

it('lets only job progress in an announced segment wait, and does not announce a start on this node', async () => {
  const { log } = await openTestLog();
  const mayWait: boolean[] = [];
  const heads = new UnreportedAccountLogHeads({ accountLog: log, onWritten: (canWait) => mayWait.push(canWait) });
  await heads.start();
  const submit = (job: number) => jobSubmitted(toHexEntityId(job), toHexEntityId(0xc000));
  const payload = { id: toHexEntityId(1), attempt: 1, executor: 'here', startedAt: 1 };
  const lentStart = { type: 'job.started', payload: { ...payload, lender: 'Lyon' } };
  for (const draft of [submit(1), submit(2), historyCreated(), lentStart, { type: 'job.started', payload }])
    await log.append(ACCOUNT, () => [draft]);
  expect(mayWait).toEqual([false, true, false, true]);
  expect(heads.take(10)).toMatchObject([{ seq: 4 }]);
});
