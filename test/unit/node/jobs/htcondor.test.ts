/** Tests what the HTCondor driver submits, and how it reads the ends that the test pool cannot bring about. */
import { describe, expect, it } from 'vitest';
import { buildSubmitArguments, HtcondorBatchSystem } from '../../../../node/jobs/runners/htcondor.js';

const JOB = {
  name: 'n',
  script: '/$(a)/s',
  messages: '/m',
  cores: 2,
  memoryMb: 10,
  gpus: 0,
  walltimeMs: null,
  arguments: [],
};
const event = (number: string, ...details: string[]) =>
  `${number} (007.000.000) 2026-01-01 00:00:00 Heading.\n${details.map((line) => `\t${line}\n`).join('')}...\n`;
const [EXECUTING, EVICTED, RELEASED] = [event('001'), event('004'), event('013')];
const SUCCEEDED = event('005', '(1) Normal termination (return value 0)');
const held = (reason: string, code: number) => event('012', reason, `Code ${code} Subcode 0`);

/** Creates a driver whose commands print the given output. Those that have none fail. */
function createDriver(outputs: Record<string, string> = {}, stderr = 'ERROR: no schedd') {
  return new HtcondorBatchSystem(async ([program = '']) => {
    const stdout = outputs[program];
    return stdout === undefined ? { exitCode: 1, stdout: '', said: '', stderr } : { exitCode: 0, stdout, said: '' };
  });
}

describe('HtcondorBatchSystem', () => {
  it("escapes macros in paths, and keeps the administrator's removal policy beside its own", () => {
    const words = buildSubmitArguments({ ...JOB, arguments: ['periodic_remove=Late'] });
    expect(words).toContain('executable=/$(DOLLAR)(a)/s');
    expect(words.findLast((word) => word.startsWith('periodic_remove='))).toMatch(/JobStatus == 5 .* \|\| \(Late\)$/);
  });

  it.each([
    [34, 'Job has gone over cgroup memory limit of 128 megabytes.', 'memory_limit_reached'],
    [34, 'Job has exceeded allocated disk (1 GB).', 'unknown_error'],
    [47, 'The job exceeded allowed execute duration of 00:00:02', 'walltime_reached'],
    [26, 'Maximum wall time exceeded', 'walltime_reached'],
    [
      26,
      "The system macro SYSTEM_PERIODIC_HOLD expression 'ResidentSetSize > 9' evaluated to TRUE",
      'memory_limit_reached',
    ],
    [3, "The expression 'MemoryUsage > 9 || RemoteWallClockTime > 9' evaluated to TRUE", 'unknown_error'],
    [21, 'Error from slot1@highmemory: retired', 'unknown_error'],
    [13, 'Transfer input files failure: /memory/run.sh', 'unknown_error'],
  ])('reads the hold %i "%s" as %s, even if the job was released and succeeded', async (code, reason, failure) => {
    const log = EXECUTING + EVICTED + held(reason, code) + RELEASED + EXECUTING + SUCCEEDED;
    const end = await createDriver().explain('7', undefined, '', log);
    expect(end).toMatchObject({ failure, why: expect.stringContaining(reason.slice(0, -1)) });
  });

  it.each([
    [
      'a hold and a lost claim before its start',
      held('wait', 1) + RELEASED + event('007') + EXECUTING + SUCCEEDED,
      false,
    ],
    ['a withdrawal while it was held', held('wait', 1) + event('009', 'no longer needed by Galaxy'), true],
    ['a second start', EXECUTING + EXECUTING + SUCCEEDED, true],
    ['a lost machine', EXECUTING + event('024'), true],
    ['a signal', EXECUTING + event('005', '(0) Abnormal termination (signal 9)'), true],
    ["the node's own removal", EXECUTING + EVICTED + event('009', 'no longer needed by Galaxy (by user g)'), true],
  ])('tells whether a job with %s must run again', async (_, log, isInterrupted) => {
    const end = await createDriver().explain('7', undefined, '', log);
    expect([end.failure, end.isInterrupted === true]).toEqual([undefined, isInterrupted]);
  });

  it('lists an evicted job as ended, so that the node removes it', async () => {
    const ads = [0, 1].map((starts) => ({ ClusterId: starts, GalaxyRun: 'n', JobStatus: 1, NumJobStarts: starts }));
    expect(await createDriver({ condor_q: JSON.stringify(ads) }).list()).toMatchObject([
      { state: { is: 'queued' } },
      { state: { is: 'gone', isInterrupted: true }, needsRemoval: true },
    ]);
    await expect(createDriver({ condor_q: '[{"ClusterId": 1' }).list()).rejects.toThrow('unreadable');
  });

  it('lets a held job wait, unless it has started or exceeds a limit', async () => {
    const ad = { ClusterId: 1, GalaxyRun: 'n', JobStatus: 5, HoldReason: 'more memory', HoldReasonCode: 1 };
    const ads = [ad, { ...ad, NumJobStarts: 1 }, { ...ad, HoldReasonCode: 26 }];
    expect((await createDriver({ condor_q: JSON.stringify(ads) }).list()).map(({ state }) => state)).toMatchObject([
      { is: 'queued', why: 'held: more memory' },
      { is: 'gone', failure: 'unknown_error' },
      { is: 'gone', failure: 'memory_limit_reached' },
    ]);
  });

  it('takes an unknown error for a rejection only if the schedd responds and lacks the job', async () => {
    await expect(createDriver().submit(JOB)).rejects.toThrow('no schedd');
    expect(await createDriver({ condor_q: '' }, 'ERROR: too large').submit(JOB)).toEqual({
      refused: 'ERROR: too large',
    });
    const listed = JSON.stringify([{ ClusterId: 7, GalaxyRun: 'n', JobStatus: 1 }]);
    expect(await createDriver({ condor_q: listed }).submit(JOB)).toEqual({ id: '7' });
  });
});
