/** A former home has died with the files of its last results, which a job at the new home needs. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { isRepeatable, RECOMPUTE_AFTER_MS_MIN } from '../../../../../node/jobs/dispatch/inputs/input-recomputer.js';
import { getDeclaredRunOutputs } from '../../../../../node/jobs/dispatch/prepared-run.js';
import type { JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import { createDraftEntry, type JobOutcome } from '../../../../../protocol/account/entries.js';
import { hashSmallBlob } from '../../../../../protocol/blobs/manifest.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { createDeferred } from '../../../../../protocol/runtime/waiting/deferred.js';
import {
  ANNA_ACCOUNT_ID,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { RECOMPUTE_TASK, TaskFaults } from '../../../../sim/task-faults.js';

afterEach(removeJobFixtures);

const DIGEST = 'a'.repeat(27);
const FINGERPRINT = { data: DIGEST, programs: DIGEST, command: DIGEST };
const DIGESTS = { tool: DIGEST, inputs: DIGEST, fingerprint: FINGERPRINT };
const DESCRIPTION = { state: 'ok', extension: 'txt', peek: '', blurb: '', info: '', metadata: {} } as const;

function buildOutcome(id: string, text: string): JobOutcome {
  const { blob, size } = hashSmallBlob(Buffer.from(text));
  const out = { ...DESCRIPTION, size, files: [{ role: 'primary' as const, path: '', blob, size }] };
  const run = { id, epoch: 1, attempt: 1, executor: 'dead', startedAt: 1, endedAt: 2, exitCode: 0 };
  return { ...run, state: 'ok', commandLine: '', stdout: '', stderr: '', digests: DIGESTS, outputs: { out } };
}

/** Records a chain of finished jobs with these results, whose files are missing, and submits a job on the last. */
async function setUp(...texts: string[]) {
  const fixture = await JobManagerFixture.create();
  const gaveUp = createDeferred();
  const faults = new TaskFaults();
  faults.failsUntilReported.add(RECOMPUTE_TASK);
  const logger = { ...silentLogger, tasks: faults.createMonitor() };
  logger.info = (_data: unknown, message?: string) => void (message?.startsWith('could not compute') && gaveUp.end());
  const after: typeof systemClock.after = (ms, run) => systemClock.after(ms === RECOMPUTE_AFTER_MS_MIN ? 0 : ms, run);
  fixture.deps = { clock: { ...systemClock, after }, logger };
  fixture.fake.slotCount = 0;
  await fixture.open();
  const finished: string[] = [];
  let input: string | undefined;
  for (const text of texts) {
    const { job, output } = await fixture.submit('make', input ? { input } : {});
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [createDraftEntry('job.outcome', buildOutcome(job, text))]);
    finished.push(job);
    input = output;
  }
  const { job: reader } = await fixture.submit('read', { input });
  fixture.fake.grow(1);
  /** Finishes the executor's next run with this output, and returns its job. */
  let runs = 0;
  const finishNext = async (text: string) => {
    await fixture.fake.until(++runs);
    const spec = fixture.fake.given[runs - 1] as JobRunSpec;
    const { file = '' } = getDeclaredRunOutputs(spec)[0] ?? {};
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
    fixture.fake.finish(spec.job, { outputs: [{ ...DESCRIPTION, name: 'out', file }] });
    return spec.job;
  };
  return { fixture, faults, finished, reader, finishNext, gaveUp: gaveUp.ended };
}

it('makes the missing files again, the earliest first, and leaves their jobs as they are', async () => {
  const { fixture, finished, reader, finishNext } = await setUp('one\n', 'two\n');
  expect([await finishNext('one\n'), await finishNext('two\n'), await finishNext('read\n')]).toEqual([
    ...finished,
    reader,
  ]);
  expect(await fixture.ended(reader)).toMatchObject({ state: 'ok' });
  for (const job of finished) expect(await fixture.ended(job)).toMatchObject({ executor: 'dead', attempt: 1 });
});

it('goes on waiting if the job gives another result', async () => {
  const { fixture, faults, reader, finishNext, gaveUp } = await setUp('one\n');
  await finishNext('other\n');
  await gaveUp;
  expect([fixture.fake.given.length, fixture.jobs.local(reader)?.state]).toEqual([1, 'waiting']);
  // Only here does the pass end by itself. A file that arrives may abort it first.
  await expect.poll(() => [...faults.resumed]).toEqual([RECOMPUTE_TASK]);
});

it('ends the run when nobody waits for its result', async () => {
  const { fixture, reader } = await setUp('one\n');
  await fixture.fake.until(1);
  const [run] = fixture.fake.runs;
  await fixture.jobs.cancel(ANNA_ACCOUNT_ID, reader);
  await expect.poll(() => run?.cancelled).toBe(true);
});

it.each([
  [true, DIGESTS],
  [true, { tool: DIGEST, inputs: DIGEST, obstacle: 'program bwa' }],
  [false, { ...DIGESTS, obstacle: 'network' }],
  [false, { ...DIGESTS, obstacle: 'random' }],
  [false, { tool: DIGEST, inputs: DIGEST, obstacle: 'side-effects' }],
  [false, { tool: DIGEST, inputs: DIGEST }],
  [false, undefined],
])('may repeat (%s) a job with the digests %j', (expected, digests) => {
  expect(isRepeatable({ outcome: { ...buildOutcome('job', ''), digests } })).toBe(expected);
});
