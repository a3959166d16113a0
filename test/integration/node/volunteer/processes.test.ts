/** Measures and restrains real processes in a sandbox. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { JOB_PROCESS_MARKER_ENV_VARIABLE, type JobRunSpec } from '../../../../node/jobs/run-spec.js';
import { createCommandExecutor } from '../../../../node/jobs/runners/local.js';
import { buildJobLimitCheckScript } from '../../../../node/jobs/runners/supervisor.js';
import { listRunProcesses, parseAllowedCores, readProcessFile } from '../../../../node/volunteer/process-usage.js';
import { createRunProcessFinder, type RunProcesses } from '../../../../node/volunteer/processes.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms } from '../../../support/programs.js';

const test = itWithPrograms('bwrap', 'python3');
const PATH = '/usr/bin:/bin';
const SIZE_MB = 40;
const readCores = (pid: number) => parseAllowedCores(readProcessFile(pid, 'status'));
const cores = readCores(process.pid).slice(0, 1);
const scratch = scratchFolder();
afterAll(scratch.remove);

/** Runs Python code without the run's marker variable, in a process that then stays. */
async function startRun(code: string) {
  const folder = mkdtempSync(join(scratch.path, 'run-'));
  const script = `import mmap, os, tempfile, time\nN = ${SIZE_MB} << 20\n${code}\nprint(flush=True); time.sleep(600)`;
  const sandbox = '--bind / / --dev /dev --unshare-pid --die-with-parent env -i python3 -c'.split(' ');
  const env = { PATH, [JOB_PROCESS_MARKER_ENV_VARIABLE]: folder };
  const child = spawn('bwrap', [...sandbox, script], { cwd: folder, env, detached: true });
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  const find = createRunProcessFinder(createCommandExecutor({ PATH }), cores);
  return { folder, processes: find([folder]).get(folder) as RunProcesses };
}

const FORK = 'os.fork() or time.sleep(600)';
const UNNAMED = 'f = tempfile.TemporaryFile(dir="."); f.write(os.urandom(N)); f.flush()';
for (const [name, code, memory, disk] of [
  ['the memory of all processes', `b = b"x" * N; ${FORK}; b = b"y" * N`, 2, 0],
  ['pages that processes share once', `b = b"x" * N; ${FORK}; ${FORK}`, 1, 0],
  ['shared memory', 'm = mmap.mmap(-1, N); m.write(b"x" * N)', 1, 0],
  ['a file in memory', 'os.write(os.memfd_create("m"), b"x" * N)', 1, 0],
  ["a file in the sandbox's tmpfs", 'open("/dev/large", "wb").write(b"x" * N)', 1, 0],
  ['an open file without a name once', `${UNNAMED}; ${FORK}`, 0, 1],
  ['a mapped file without a name', `${UNNAMED}; m = mmap.mmap(f.fileno(), N); os.closerange(3, 99)`, 0, 1],
] as const)
  test(`a measurement counts ${name}`, async () => {
    const { processes } = await startRun(code);
    const megabytes = [await processes.measureMemoryMb(0), (await processes.measureUnnamedFileBytes()) / 2 ** 20];
    expect(megabytes.map((count) => Math.floor(count / SIZE_MB))).toEqual([memory, disk]);
  });

test("processes that have left the owner's cores are bound again", async () => {
  const { folder, processes } = await startRun(FORK);
  await processes.restrain();
  expect(listRunProcesses([folder]).get(folder)?.map(readCores)).toEqual(Array(4).fill(cores));
});

it('the walltime does not advance while a run is paused', () => {
  const spec = { folder: scratch.path, isOnVolunteer: true, limits: { walltimeMs: 3000, killGraceMs: 1000 } };
  const script = `stop() { echo "$1 $tick"; exit; }; ran=0
    for tick in 1 2 3 4 5 6 7 8; do
      case $tick in 2) : >paused ;; 6) rm paused ;; esac
      ${buildJobLimitCheckScript(spec as JobRunSpec, 'continue')}
    done`;
  expect(execFileSync('/bin/sh', ['-c', script], { cwd: scratch.path, encoding: 'utf8' })).toBe('walltime 7\n');
});
