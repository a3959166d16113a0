/** Tests that both local supervisors give the same guarantees, and that the reusable one isolates consecutive runs. */
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ActiveJobRun } from '../../../../node/jobs/handler/active-run.js';
import { waitForRunExit } from '../../../../node/jobs/handler/follow-run.js';
import { buildToolEnvVarsWithSearchPath, createToolRunFolder } from '../../../../node/jobs/handler/run-environment.js';
import {
  getJobRunStateFilePath,
  persistJobRunState,
  readJobRunMarkerFiles,
} from '../../../../node/jobs/run-folder/run-state.js';
import { readRunUsage } from '../../../../node/jobs/run-folder/run-usage.js';
import { getJobRunFolderPaths, type JobRunResourceLimits, type JobRunSpec } from '../../../../node/jobs/run-spec.js';
import { LocalJobRunner } from '../../../../node/jobs/runners/local-runner.js';
import { findSupervisorBash } from '../../../../node/jobs/runners/shells.js';
import type { ToolCommandWorkload } from '../../../../node/jobs/runners/start.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { expectMemoryNear, holdMemory, untilSampled, useProcessor } from '../../../fixtures/node/jobs/known-use.js';
import { hasPidExited, waitForPidExit } from '../../../fixtures/node/jobs/processes.js';
import { pollForValue } from './handler-pool-fixture.js';

const PATH = '/usr/bin:/bin';
const USAGE = '"$(dirname "$PWD").run/usage"';

let root: string;
let runner: LocalJobRunner;
let runs = 0;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "galaxy it's $here-"));
});

afterEach(() => {
  runner.close();
  rmSync(root, { recursive: true, force: true });
});

interface RunOverrides {
  environment?: Record<string, string>;
  limits?: Partial<JobRunResourceLimits>;
}

async function start(script: string, { environment = {}, limits }: RunOverrides = {}) {
  const folder = join(root, `job-${++runs}`);
  const command = { script, configFiles: [], environment, failureRules: [] };
  const work: ToolCommandWorkload = { kind: 'command', command, outputs: [] };
  const spec: JobRunSpec = {
    ...{ job: 'job', attempt: runs, folder, work, cores: 1, memoryMb: 100 },
    limits: { walltimeMs: null, logBytesMax: 2 ** 20, killGraceMs: 20, fetchBytesMax: 1, ...limits },
  };
  createToolRunFolder(spec, work);
  persistJobRunState({ spec, machineBoot: '', givenAt: 0 });
  const argv = ['/bin/sh', getJobRunFolderPaths(folder).script];
  const id = await runner.start(spec, { argv, environment: buildToolEnvVarsWithSearchPath(spec, PATH, environment) });
  return { spec, id, folder, supervisor: Number(id.split(':')[0]) };
}

async function run(script: string, overrides?: RunOverrides) {
  const { spec, id, folder, supervisor } = await start(script, overrides);
  const events = { started: () => {}, queued: () => {} };
  await waitForRunExit(
    { runner, clock, freeBytes: async () => 1e12 },
    { spec, id, active: new ActiveJobRun(folder) },
    events,
  );
  const [stdout, stderr] = ['stdout', 'stderr'].map((log) => readFileSync(join(folder, log), 'latin1'));
  const isSignalled =
    (readJobRunMarkerFiles(folder).exitCode ?? 0) > 128 && statSync(getJobRunStateFilePath(folder, 'said')).size > 0;
  return {
    ...readJobRunMarkerFiles(folder),
    supervisor,
    stdout,
    stderr,
    isSignalled,
    folder,
    ...(await readRunUsage(spec)),
  };
}

describe.each([
  ['the reusable supervisor', undefined],
  ['the supervisor of a machine without bash', null],
  ['the supervisor of a machine whose bash does not work', '/bin/false'],
])('%s', (_, bash) => {
  beforeEach(() => {
    runner = new LocalJobRunner({ clock }, { path: PATH, bash });
  });

  it('preserves binary log output, whatever its first byte', async () => {
    for (const byte of [0, 1, 10, 92, 127, 255]) {
      const text = `\\${byte.toString(8)}x\\0`;
      const bytes = `${String.fromCharCode(byte)}x\0`;
      expect(await run(`printf '${text}'; printf '${text}' >&2`)).toMatchObject({ stdout: bytes, stderr: bytes });
    }
  });

  it('distinguishes a signal from an exit code', async () => {
    // dash reports a signal only once it waits for the tool, which it does after writing this marker.
    const untilStarted = 'until [ -e "$(dirname "$PWD").run/started.$$" ]; do sleep 0.01; done; sleep 0.1';
    expect(await run(`${untilStarted}; kill -TERM $$`)).toMatchObject({ exitCode: 143, isSignalled: true });
    expect(await run('exit 143')).toMatchObject({ exitCode: 143, isSignalled: false });
  });

  it('waits for a tool that is suspended and resumed', async () => {
    const script = '(sleep 0.1; while kill -CONT $$; do sleep 0.02; done) & kill -STOP $$; echo on';
    expect(await run(script)).toMatchObject({ exitCode: 0, stdout: 'on\n' });
  });

  it('stops a tool at its walltime or log size limit, then runs the next one', async () => {
    const ignoresTerm = 'trap "" TERM; sleep 1000';
    expect(await run(ignoresTerm, { limits: { walltimeMs: 40 } })).toMatchObject({ stopped: 'walltime', isDone: true });
    const flood = await run('yes; sleep 1000', { limits: { logBytesMax: 5000 } });
    expect([flood.stopped, Math.floor((flood.stdout?.length ?? 0) / 1000)]).toEqual(['stdout', 5]);
    expect(await run('echo next')).toMatchObject({ stopped: undefined, exitCode: 0, stdout: 'next\n' });
  });

  it("adds up the processor time of a tool's processes, and not that of an earlier tool", async () => {
    const { cpuSeconds } = await run(`${useProcessor(0.15)} & ${useProcessor(0.15)}; wait; exit 1`);
    expect(cpuSeconds).toBeGreaterThanOrEqual(0.28);
    expect((await run('true')).cpuSeconds).toBeLessThan(0.15);
  });

  it('adds up the memory of processes, but counts no cached file and no shared page twice', async () => {
    const until = untilSampled(USAGE, 80);
    const forks = `perl -e 'vec($x, 40 * 2**20, 8) = 1; $p = fork; if ($p) { <STDIN>; kill 9, $p } else { sleep }'`;
    const script = `head -c 50000000 /dev/zero >file; { ${until}; } | ${forks} & ${holdMemory(40, until)}; wait`;
    expectMemoryNear((await run(script)).memoryPeakBytes, 80);
  });

  it('has the figures of a tool whose processes are killed together', async () => {
    const until = `until awk '$1 == "sample" && $2 > 30000 && $3 >= 10 { found = 1 } END { exit !found }' ${USAGE}; do sleep 0.1; done`;
    const usage = await run(
      `(${useProcessor(0.1)}; ${holdMemory(30, 'sleep 1000')}) & (${until}; kill -KILL 0) & wait`,
    );
    expect(usage.cpuSeconds).toBeGreaterThanOrEqual(0.1);
    expectMemoryNear(usage.memoryPeakBytes, 30);
  });

  it('kills its tool when it is killed itself, even without a handler', async () => {
    const { folder, supervisor } = await start('sleep 1000');
    const tool = await pollForValue(() => readJobRunMarkerFiles(folder).group);
    runner.close();
    if (bash !== undefined) await pollForValue(() => listChildren(supervisor).length === 4);
    const children = listChildren(supervisor);
    process.kill(supervisor, 'SIGKILL');
    await waitForPidExit(tool);
    // The watchdog still writes to the run's folder, which is about to be removed.
    await Promise.all(children.map(waitForPidExit));
  });
});

const listChildren = (pid: number) =>
  readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ').map(Number);

describe.runIf(findSupervisorBash())('consecutive runs', () => {
  beforeEach(() => {
    runner = new LocalJobRunner({ clock }, { path: PATH });
  });

  it('share one supervisor, which exits with its handler', async () => {
    const [first, second] = [await run('exit 3'), await run('true')];
    expect([first.exitCode, second.exitCode, second.supervisor]).toEqual([3, 0, first.supervisor]);
    runner.close();
    await waitForPidExit(first.supervisor);
  });

  it('share their loggers, but no log pipe', async () => {
    const script = 'readlink /proc/$$/fd/1 /proc/$$/fd/2; cat /proc/$PPID/task/$PPID/children >&2';
    const [first, silent, last] = [await run(script), await run('true'), await run(script)];
    expect(silent).toMatchObject({ stdout: '', stderr: '' });
    expect(new Set(`${first.stdout}${last.stdout}`.match(/pipe:.*/g)).size).toBe(4);
    const [before = [], after = []] = [first, last].map(({ stderr = '' }) => stderr.trim().split(' '));
    const helpers = after.filter((pid) => before.includes(pid));
    expect(helpers).toHaveLength(3);
    runner.close();
    for (const pid of helpers) await waitForPidExit(Number(pid));
  });

  it('inherit no variables from each other, and no variables or file descriptors from the supervisor', async () => {
    const first = await run('echo $SECRET $UID $RANDOM', { environment: { SECRET: 'a', UID: 'b', RANDOM: 'c' } });
    expect(first).toMatchObject({ stdout: 'a b c\n', stderr: '' });
    const second = await run('env; ls /proc/self/fd >&2');
    expect(second.stdout).not.toMatch(/^(SECRET|SCRIPT|OLDPWD|folder)=/m);
    // Ignore high file descriptors, which may be inherited from the process that started the tests.
    expect(second.stderr?.match(/^\d\d?$/gm)).toEqual(['0', '1', '2', '3']);
  });

  it('can set special bash variables without bash interpreting them', async () => {
    const historyFile = join(root, 'kept');
    writeFileSync(historyFile, 'a\nb\n');
    const environment = { OPTIND: 'a[$(: >evaluated)]', HISTFILE: historyFile, HISTFILESIZE: '0' };
    const { folder } = await run('true', { environment });
    expect(existsSync(join(getJobRunFolderPaths(folder).working, 'evaluated'))).toBe(false);
    expect(readFileSync(historyFile, 'utf8')).toBe('a\nb\n');
  });

  it('leave no process behind, even one that left the process group', async () => {
    const { stdout } = await run(
      "setsid sh -c 'echo $$ >pid; exec sleep 1000' >&- 2>&- & until [ -s pid ]; do :; done; cat pid",
    );
    await waitForPidExit(Number(stdout));
  });

  it("leave no pre-forked tool process behind when the supervisor's process group is killed", async () => {
    runner.close();
    runner = new LocalJobRunner({ clock: { ...clock, monotonic: () => 0 } }, { path: PATH });
    const first = await run('true');
    await pollForValue(() => listChildren(first.supervisor).length >= 4);
    const { spec, id, folder, supervisor } = await start('echo $$ >pid; exec sleep 100');
    const pid = join(getJobRunFolderPaths(folder).working, 'pid');
    const tool = await pollForValue(() => (existsSync(pid) && Number(readFileSync(pid, 'utf8'))) || undefined);
    process.kill(-supervisor, 'SIGKILL');
    await runner.release(spec, id);
    await pollForValue(() => hasPidExited(tool));
  });

  it("get a new supervisor if a process holds the previous run's log open", async () => {
    const first = await run("setsid sh -c ': >apart; exec sleep 1000' & until [ -e apart ]; do :; done");
    expect(first).toMatchObject({ exitCode: 0, isDone: true });
    await waitForPidExit(first.supervisor);
    expect(await run('echo next')).toMatchObject({ stdout: 'next\n' });
  });
});
