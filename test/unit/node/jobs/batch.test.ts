/** Tests how a batch job's final state and allocation are used, with scripted responses from Slurm's commands. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ActiveJobRun } from '../../../../node/jobs/handler/active-run.js';
import { waitForRunExit } from '../../../../node/jobs/handler/follow-run.js';
import { determineToolExit } from '../../../../node/jobs/handler/tool-exit.js';
import { pickStorageProbes } from '../../../../node/jobs/isolation/staged-inputs.js';
import {
  getJobRunStateFilePath,
  getJobRunStateFolder,
  readJobRunMarkerFiles,
} from '../../../../node/jobs/run-folder/run-state.js';
import { getJobRunFolderPaths, type JobRunSpec } from '../../../../node/jobs/run-spec.js';
import { BatchSystemJobRunner } from '../../../../node/jobs/runners/batch.js';
import { buildAllocationExports } from '../../../../node/jobs/runners/batch-allocation.js';
import { HtcondorBatchSystem } from '../../../../node/jobs/runners/htcondor.js';
import { BATCH_SYSTEM_OOM_SHELL_HOOKS } from '../../../../node/jobs/runners/resource-limits.js';
import { SlurmBatchSystem } from '../../../../node/jobs/runners/slurm.js';
import {
  describeLaunchFailure,
  prepareLaunchCommand,
  type ToolCommandWorkload,
} from '../../../../node/jobs/runners/start.js';
import { buildSupervisorScript } from '../../../../node/jobs/runners/supervisor.js';
import { ManualClock } from '../../../support/manual-clock.js';

const OOM = 'memory_limit_reached';
const OOM_MESSAGE = 'slurmstepd: error: Detected 1 oom_kill event in StepId=7.batch.';
const NO_RESPONSE = { exitCode: 1, stdout: '', said: 'Unable to contact slurm controller' };

function createSpec(work: Partial<ToolCommandWorkload> = {}): JobRunSpec {
  const root = mkdtempSync(join(tmpdir(), 'batch-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const folder = join(root, 'j-1');
  for (const path of [folder, getJobRunStateFolder(folder)]) mkdirSync(path);
  const command = { script: '', configFiles: [], environment: {}, failureRules: [] };
  return {
    ...{ job: 'j', attempt: 1, folder, cores: 1, memoryMb: 24_000 },
    work: { kind: 'command', command, outputs: [], ...work },
    limits: { walltimeMs: null, logBytesMax: 100, killGraceMs: 1, fetchBytesMax: 1 },
    batch: { system: 'slurm', gpus: 0, arguments: [] },
  };
}

describe('a Slurm job whose tool exited while the node was down', () => {
  it.each([
    { listed: ['COMPLETING', 'COMPLETED'], expected: 'ok' },
    { listed: ['RUNNING', 'COMPLETING', 'away', 'away', 'COMPLETING', 'OUT_OF_MEMORY'], expected: OOM },
    { listed: ['TIMEOUT'], expected: 'walltime_reached' },
    { listed: ['PREEMPTED'], expected: 'lost' },
    { listed: ['PREEMPTED'], code: 1, expected: 'lost' },
    { listed: ['FAILED'], expected: 'lost' },
    // The wrapper's rules judge the tool's own exit code.
    { listed: ['FAILED'], code: 1, expected: 'ok' },
    { listed: ['forgotten'], accounted: 'OUT_OF_MEMORY', expected: OOM },
    { listed: ['forgotten'], messages: OOM_MESSAGE, expected: OOM },
    { listed: ['forgotten'], messages: '*** JOB 7 ON n1 CANCELLED AT 2026-01-01T00:00:00 ***', expected: 'lost' },
    { listed: ['forgotten'], expected: 'ok' },
    { listed: ['away'], messages: OOM_MESSAGE, expected: OOM },
    { listed: ['COMPLETING'], expected: 'ok' },
  ])('ends as Slurm reports: %j', async ({ listed, accounted, messages = '', code = 0, expected }) => {
    const [spec, clock] = [createSpec(), new ManualClock()];
    for (const [name, text] of Object.entries({ 'started.9': '', [`exit.${code}`]: '', done: '', id: '7', messages }))
      writeFileSync(getJobRunStateFilePath(spec.folder, name), text);
    let listings = 0;
    const system = new SlurmBatchSystem(async ([program]) => {
      if (program === 'sacct') return accounted ? { exitCode: 0, stdout: accounted, said: '' } : NO_RESPONSE;
      const state = listed[listings++] ?? listed.at(-1);
      if (state === 'away') return NO_RESPONSE;
      return { exitCode: 0, stdout: state === 'forgotten' ? '' : `7|${state}|None|n`, said: '' };
    });
    const runner = new BatchSystemJobRunner({ clock, system });
    const active = new ActiveJobRun(spec.folder);
    const id = (await runner.find(spec, { signal: active.signal, tell() {} })) ?? '';
    const deps = { runner, clock, freeBytes: async () => 2 ** 40 };
    const exit = waitForRunExit(deps, { spec, id, active }, { started() {}, queued() {} });
    while ((await Promise.race([exit, setImmediate('waiting')])) === 'waiting') clock.advance(60_000);

    const sizes = { logBytes: { stdout: 0, stderr: 0 }, outputBytes: 0 };
    const marks = readJobRunMarkerFiles(spec.folder);
    const end = determineToolExit(spec, { marks, gone: await exit, isSignalled: false, ...sizes });
    expect('lost' in end ? 'lost' : (end.stopped?.failure ?? 'ok')).toBe(expected);
  });
});

describe('an HTCondor job whose id a schedd without its queue gave to another', () => {
  it("is lost, and does not make the other job's run look lost too", async () => {
    const [first, second, clock] = [createSpec(), createSpec(), new ManualClock()];
    let ads: object[] = [];
    const system = new HtcondorBatchSystem(async ([program, ...words]) => {
      if (program === 'condor_q') return { exitCode: 0, stdout: JSON.stringify(ads), said: '' };
      const name = words.find((word) => word.startsWith('batch_name='))?.split('=')[1];
      if (program === 'condor_submit') ads = [{ ClusterId: 1, GalaxyRun: name, JobStatus: 1 }];
      return { exitCode: 0, stdout: '1.0 - 1.0', said: '' };
    });
    const runner = new BatchSystemJobRunner({ clock, system });
    const submit = (spec: JobRunSpec) =>
      runner.start(spec, { argv: [], environment: {} }, { signal: new AbortController().signal, tell() {} });
    const list = async (spec: JobRunSpec) => {
      clock.advance(60_000);
      await runner.state(spec, '1');
      await setImmediate();
      return (await runner.state(spec, '1')).is;
    };
    await submit(first);
    await submit(second);
    expect([await list(first), await list(second)]).toEqual(['gone', 'queued']);

    ads = [];
    expect(await list(second)).toBe('gone');
    const third = createSpec();
    await submit(third);
    await runner.release(second, '1');
    expect((await runner.state(third, '1')).is).toBe('queued');
  });
});

describe('an HTCondor job whose removal the schedd missed', () => {
  it('is removed when a later list still shows it', async () => {
    const [cancelled, other, clock] = [createSpec(), createSpec(), new ManualClock()];
    const ads: { ClusterId: number; GalaxyRun: string; JobStatus: number }[] = [];
    const removals: string[] = [];
    const system = new HtcondorBatchSystem(async ([program, ...words]) => {
      if (program === 'condor_q') return { exitCode: 0, stdout: JSON.stringify(ads), said: '' };
      if (program === 'condor_rm') {
        removals.push(words.at(-1) ?? '');
        return NO_RESPONSE;
      }
      const name = words.find((word) => word.startsWith('batch_name='))?.split('=')[1] ?? '';
      const id = ads.push({ ClusterId: ads.length + 1, GalaxyRun: name, JobStatus: 1 });
      return { exitCode: 0, stdout: `${id}.0 - ${id}.0`, said: '' };
    });
    const runner = new BatchSystemJobRunner({ clock, system });
    for (const spec of [cancelled, other])
      await runner.start(spec, { argv: [], environment: {} }, { signal: new AbortController().signal, tell() {} });
    await runner.release(cancelled, '1');
    await runner.state(other, '2');
    await setImmediate();
    expect(removals).toEqual(Array(2).fill(`GalaxyRun == "${ads[0]?.GalaxyRun}"`));
  });
});

describe('a batch job whose processes are killed one by one', () => {
  it('counts as interrupted, and not as short of space, if the copy of a log is first', () => {
    const spec = createSpec();
    const { working, stdout } = getJobRunFolderPaths(spec.folder);
    mkdirSync(working);
    writeFileSync(getJobRunStateFilePath(spec.folder, 'run.json'), '');
    const tool = `while :; do for one in /proc/[0-9]*; do
      if [ $one/fd/1 -ef ${stdout} ]; then kill -KILL \${one#/proc/}; exit; fi
    done; done`;
    const start = { argv: ['/bin/sh', '-c', tool], environment: { PATH: '/usr/bin:/bin' } };
    const script = buildSupervisorScript(spec, { start, fence: BATCH_SYSTEM_OOM_SHELL_HOOKS, isRemote: false });
    spawnSync('/bin/sh', ['-c', script], { stdio: 'ignore', timeout: 20_000 });
    expect(readJobRunMarkerFiles(spec.folder).stopped).toBe('signal');
  });
});

describe('a batch job without isolation', () => {
  it.each([true, false])("starts its tool only if its machine has the inputs' storage folder: %s", (isMounted) => {
    const spec = createSpec();
    const [input, script] = [join(spec.folder, 'disk/blobs-1/aa/input'), join(spec.folder, 'tool.sh')];
    for (const folder of [dirname(input), getJobRunFolderPaths(spec.folder).temporary])
      mkdirSync(folder, { recursive: true });
    if (isMounted) writeFileSync(input, '');
    writeFileSync(script, `cat ${input} | cat; echo ran`);
    const storageProbes = pickStorageProbes(['/shared/blobs/aa/other', input]);
    const work = { ...(spec.work as ToolCommandWorkload), storageProbes };
    const { argv } = prepareLaunchCommand(spec, work, { script, cwd: spec.folder, environment: {}, purpose: 'tool' });
    const { status, stdout, stderr } = spawnSync('/bin/sh', argv.slice(1), { encoding: 'utf8' });
    expect([stdout, describeLaunchFailure(spec, work, { exitCode: status, lastWords: () => stderr })]).toEqual(
      isMounted ? ['ran\n', undefined] : ['', expect.stringContaining(`${spec.folder}/disk is missing on`)],
    );
  });
});

describe("Slurm's allocation", () => {
  const { allocationScript } = new SlurmBatchSystem(async () => NO_RESPONSE);
  const PRINT = 'echo "$GALAXY_SLOTS|$GALAXY_MEMORY_MB|$CUDA_VISIBLE_DEVICES"';
  const run = (script: string, env: Record<string, string> = {}) =>
    execFileSync('/bin/sh', ['-c', script], { env: { PATH: '/nonexistent', ...env }, encoding: 'utf8' }).trim();

  it('reaches a tool that inherits no variables', () => {
    const spec = createSpec({ place: { kind: 'sandbox', reads: [] } });
    const ofSlurm = { SLURM_CPUS_ON_NODE: '4', SLURM_MEM_PER_CPU: '1000', CUDA_VISIBLE_DEVICES: '2,3' };
    run(buildAllocationExports(spec, allocationScript), ofSlurm);
    expect(run(`. ${getJobRunFolderPaths(spec.folder).environment}; ${PRINT}`)).toBe('4|4000|2,3');
  });

  it("keeps a container's own selection of GPUs if Slurm allocated none", () => {
    const spec = createSpec({ place: { kind: 'sandbox', reads: [] } });
    run(buildAllocationExports(spec, allocationScript));
    const script = `. ${getJobRunFolderPaths(spec.folder).environment}; ${PRINT}`;
    expect(run(script, { CUDA_VISIBLE_DEVICES: '5' })).toBe('1||5');
  });

  it("leaves the administrator's variables alone, and unsets memory that Slurm does not track", () => {
    const exports = buildAllocationExports(createSpec({ environment: { GALAXY_SLOTS: '3' } }), allocationScript);
    expect(run(`${exports}; ${PRINT}`, { SLURM_CPUS_ON_NODE: '4', GALAXY_SLOTS: '3', GALAXY_MEMORY_MB: '9' })).toBe(
      '3||',
    );
  });
});
