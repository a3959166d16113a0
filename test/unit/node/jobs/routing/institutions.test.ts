/** Tests destinations that name another institution, and the destination that a lender gives a borrowed job. */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { fitBorrowedDestination } from '../../../../../node/jobs/dispatch/borrowed-destination.js';
import { loadRouting } from '../../../../../node/jobs/routing/load.js';
import { JobRoutingRules } from '../../../../../node/jobs/routing/routing.js';
import {
  buildRoutingInput,
  formatRoutingResult,
  HOUR,
  listRoutingProblems,
  loadJobConfText,
  loadTpvTexts,
  requireDestination,
  TEST_RESOURCE_DEFAULTS,
  writeRoutingFiles,
} from '../../../../fixtures/node/jobs/routing/support.js';

const jobConf = (environment: string) => `
runners: {pulsar: {load: "galaxy.jobs.runners.pulsar:PulsarMQJobRunner"}}
execution: {environments: {far: {${environment}}}}`;
const JOB = buildRoutingInput('bwa');

describe('a destination with remote_institution', () => {
  it('takes the resources from job_conf, but nothing that describes a machine', async () => {
    const routing = await loadJobConfText(
      jobConf(
        'runner: pulsar, remote_institution: Lyon, native_specification: -p big -c 8 --mem=2G -t 60, env: {A: b}',
      ),
    );
    const route = routing.route(JOB);
    expect(requireDestination(route)).toMatchObject({
      ...{ institution: 'Lyon', cores: 8, memoryMb: 2048, walltimeMs: HOUR },
      ...{ env: {}, submitArguments: [] },
    });
    expect(route.steps.join()).toContain('The job runs at Lyon with 8 cores');
    expect(listRoutingProblems(routing)).toEqual(['note runner pulsar', 'note environment far']);
  });

  it('can be added to a TPV destination by a later file', async () => {
    const routing = await loadTpvTexts(
      'tools: {bwa: {cores: 16, mem: 4, gpus: 1}}\ndestinations: {pulsar: {runner: pulsar_runner}}',
      'destinations: {pulsar: {params: {remote_institution: Lyon}}}',
    );
    expect(requireDestination(routing.route(JOB))).toMatchObject({
      institution: 'Lyon',
      cores: 16,
      memoryMb: 4096,
      gpus: 1,
    });
    expect(routing.problems).toEqual([]);
  });

  it('fails a job whose kind of tool never leaves its home', async () => {
    const routing = await loadJobConfText(jobConf('remote_institution: Lyon'));
    const route = routing.route({ ...JOB, tool: { id: 'dm', version: '1', type: 'manage_data' } });
    expect(formatRoutingResult(route)).toMatch(/^fails: The routing rules send this job to Lyon, .* data managers/);
  });

  it('makes jobs wait while jobs.offload is off', async () => {
    const file = join(writeRoutingFiles({ 'conf.yml': jobConf('remote_institution: Lyon') }), 'conf.yml');
    const routing = await loadRouting({ jobConf: file, tpv: [] }, { ...TEST_RESOURCE_DEFAULTS, isOffloadOff: true });
    expect(listRoutingProblems(routing)).toContain('waits environment far');
    expect(formatRoutingResult(routing.route(JOB))).toMatch(/^waits: .*jobs\.offload/);
  });
});

it.each([
  ['runner: pulsar', 'waits', 'Use a local runner, or one for Slurm or HTCondor'],
  ['runner: local, remote_institution: Lyon', 'error', 'conflicts with the runner local'],
  ['runner: pulsar, remote_institution: ""', 'error', 'is empty'],
  ['runner: local, job_isolation: off', 'error', 'applies only to Slurm'],
  ['runner: slurm, job_isolation: no thanks', 'error', 'Invalid job_isolation'],
])('the environment {%s} is reported, and its jobs wait', async (environment, level, message) => {
  const routing = await loadJobConfText(jobConf(environment));
  expect(listRoutingProblems(routing)).toContain(`${level} environment far`);
  expect(formatRoutingResult(routing.route(JOB))).toMatch(new RegExp(`^waits: .*${message}`));
});

describe('a borrowed job', () => {
  const plain = JobRoutingRules.none(TEST_RESOURCE_DEFAULTS).withoutRules;
  const wanted = { cores: 1, memoryMb: null, gpus: 0, walltimeMs: null, outputBytesMax: null };
  const machine = { slots: 4, memoryMb: 1000 };

  it("gets the cores that it needs, unless the lender's rule sets them", async () => {
    const coresIn = async (environment: string) =>
      requireDestination((await loadJobConfText(jobConf(environment))).route({ ...JOB, cores: 8 })).cores;
    expect([await coresIn('runner: slurm'), await coresIn('runner: slurm, native_specification: -c 2')]).toEqual([
      8, 2,
    ]);
  });

  it.each<[object, object, string]>([
    [{ cores: 8 }, { cores: 8 }, '4 cores instead of 8'],
    [{}, { gpus: 1 }, '0 GPUs instead of 1'],
    [{}, { memoryMb: 2000 }, '1000 MB instead of 2000'],
    [{ runner: 'slurm', memoryMb: 100 }, { memoryMb: 200 }, '100 MB instead of 200'],
    [{ walltimeMs: HOUR }, { walltimeMs: 2 * HOUR }, 'instead of 2'],
    [{ institution: 'Lyon' }, {}, 'another institution'],
    [{ runner: 'slurm', isUnisolated: true }, {}, 'without isolation'],
  ])('does not fit %j if it needs %j', (given, needs, why) => {
    expect(fitBorrowedDestination({ ...plain, ...given }, { ...wanted, ...needs }, machine)).toEqual({
      why: expect.stringContaining(why),
    });
  });

  it("keeps its home's limits", () => {
    const limits = { memoryMb: 64_000, walltimeMs: HOUR, outputBytesMax: 5 };
    const cluster = { ...plain, runner: 'slurm' as const, walltimeMs: 9 * HOUR, outputBytesMax: 9 };
    expect(fitBorrowedDestination(cluster, { ...wanted, ...limits }, machine)).toMatchObject(limits);
  });
});
