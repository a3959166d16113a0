import { describe, expect, it } from 'vitest';
import { serializeJobMetrics } from '../../../../../node/api/serializers/job-metrics.js';
import { getJobFigures, selectReusableMetrics } from '../../../../../node/data/provenance/job-figures.js';
import { redactJob, withholdJobText } from '../../../../../node/data/provenance/job-references.js';
import { addOutputBytes, buildVolunteerOutcome } from '../../../../../node/jobs/volunteers/result-intake.js';
import type { JobOutcome } from '../../../../../protocol/account/entries.js';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import type { JobRecord } from '../../../../../protocol/account/records.js';

const TIMES = { start_epoch: 1000, end_epoch: 1002, runtime_seconds: 2.5 };
const USAGE = { cpu_seconds: 4.25, memory_peak_bytes: 2 ** 30, input_bytes: 7, output_bytes: 0 };
const OUTCOME: JobOutcome = {
  ...{ id: 'job', epoch: 1, attempt: 1, state: 'ok', executor: 'peer', exitCode: 0, outputs: {} },
  ...{ commandLine: '', stdout: '', stderr: '', startedAt: 1_000_000, endedAt: 1_002_500 },
  metrics: { ...TIMES, ...USAGE, node: 'Lyon' },
};
const ORIGINAL = { runtimeSeconds: 2.5, cpuSeconds: 4.25, memoryPeakBytes: 2 ** 30, inputBytes: 7, outputBytes: 0 };

function buildJob(outcome: Partial<JobOutcome> = {}, more: Partial<JobRecord> = {}): JobRecord {
  const submitted = { id: 'job', tool: 'map', params: {}, inputs: {}, outputs: {}, attempts: {}, createdAt: 5 };
  return { ...submitted, outcome: { ...OUTCOME, ...outcome }, ...more } as JobRecord;
}

const rawMetrics = (job: JobRecord) =>
  Object.fromEntries(serializeJobMetrics(job).map(({ name, raw_value: raw }) => [name, raw]));

it("gives a job's figures the names and units of Galaxy's metrics", () => {
  expect(rawMetrics(buildJob())).toEqual({
    ...{ start_epoch: '1000', end_epoch: '1002.5', runtime_seconds: '2.5', node: 'Lyon' },
    ...{ 'cpu.stat.usage_usec': '4250000', 'memory.peak': '1073741824', input_bytes: '7', output_bytes: '0' },
  });
});

it('leaves out figures that are absent or no amounts', () => {
  const job = buildJob({ metrics: { cpu_seconds: -1, memory_peak_bytes: '12', input_bytes: 1e300 } });
  expect(Object.keys(rawMetrics(job))).toEqual(['start_epoch', 'end_epoch', 'runtime_seconds']);
});

it('gives no runtime to a job from an archive, which has only its submission and end', () => {
  const { metrics: _, ...outcome } = { ...OUTCOME, epoch: 0, startedAt: 5 };
  expect(getJobFigures(buildJob({}, { outcome }))).toEqual({ isReused: false });
});

describe('a job that took an earlier result', () => {
  const cachedBy060 = buildJob({ endedAt: 9_000_000 }, { copiedFrom: 'original' });
  const reusedFrom = { history: 'h', job: 'original', institution: 'Lyon', endedAt: 1_002_500 };
  const metrics = selectReusableMetrics(OUTCOME.metrics);
  const published = buildJob({ startedAt: null, endedAt: 9_000_000, reusedFrom, metrics });

  it.each([
    ["with the original's start and its own end, as 0.6.0 stored it", cachedBy060],
    [
      'that is shown to another reader',
      redactJob(
        cachedBy060,
        (_, id) => id,
        () => true,
      ),
    ],
    ['from a published history', published],
  ])("has the original's figures, marked as such: %s", (_, job) => {
    expect(getJobFigures(job)).toEqual({ ...ORIGINAL, startedAt: 1_000_000, endedAt: 1_002_000, isReused: true });
    expect(serializeJobMetrics(job)).toContainEqual(expect.objectContaining({ value: '2.5 seconds (original job)' }));
  });

  it('does not say where the job of another user ran', () => {
    expect(metrics).toEqual({ ...TIMES, ...USAGE });
  });

  it('does not reveal its origin to a reader who may not read its inputs', () => {
    expect(serializeJobMetrics(withholdJobText(published, false))).toEqual([]);
  });
});

it('withholds the usage from a reader who may not read all datasets', () => {
  expect(withholdJobText(buildJob(), false).outcome?.metrics).toEqual({ ...TIMES, node: 'Lyon' });
});

describe("a volunteer's figures", () => {
  const run = {
    ...{ peer: 'pc', name: 'pc', startedAt: 0, resources: { cores: 1 } },
    ...{
      inputBlobs: { reads: 'a' },
      files: [
        { blob: 'a', size: 30 },
        { blob: 'index', size: 4 },
      ],
    },
  } as unknown as Parameters<typeof buildVolunteerOutcome>[1]['run'];
  const receive = (metrics: JsonObject) => {
    const context = { job: { id: 'job', outputs: {} }, run, node: undefined, now: 10_000 };
    return getJobFigures(buildJob(addOutputBytes(buildVolunteerOutcome({ ...OUTCOME, metrics }, context), undefined)));
  };

  it('are taken if a run can have had them, except the bytes, which the sponsor counts', () => {
    expect(receive({ ...USAGE, output_bytes: 99 })).toMatchObject({ ...ORIGINAL, inputBytes: 30 });
  });

  it('are left out otherwise', () => {
    const { cpuSeconds, memoryPeakBytes } = receive({ cpu_seconds: 1e6, memory_peak_bytes: 2 ** 50 });
    expect([cpuSeconds, memoryPeakBytes]).toEqual([undefined, undefined]);
  });
});
