/** Tests what a tool sees when its start relies on what the handler found out or wrote once. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { rootCertificates } from 'node:tls';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ActiveJobRun } from '../../../../node/jobs/handler/active-run.js';
import { waitForRunExit } from '../../../../node/jobs/handler/follow-run.js';
import { JobNetworkAccess } from '../../../../node/jobs/handler/network-access.js';
import { buildToolEnvVarsWithSearchPath, createToolRunFolder } from '../../../../node/jobs/handler/run-environment.js';
import { persistJobRunState, readJobRunMarkerFiles } from '../../../../node/jobs/run-folder/run-state.js';
import { getJobRunFolderPaths, type JobIsolationSpec, type JobRunSpec } from '../../../../node/jobs/run-spec.js';
import { probeBubblewrap } from '../../../../node/jobs/runners/bubblewrap.js';
import { LocalJobRunner } from '../../../../node/jobs/runners/local-runner.js';
import {
  type MachineProbe,
  probeMachine,
  selectProbeForRun,
  UNPROBED_MACHINE,
} from '../../../../node/jobs/runners/machine-probe.js';
import { prepareLaunchCommand, type ToolCommandWorkload } from '../../../../node/jobs/runners/start.js';
import { WRAPPER_SCRIPT_HEADER } from '../../../../node/toolbox/rendering/script-header.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { PROCESS_HANG_MS } from '../../../support/deadlines.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms } from '../../../support/programs.js';
import { pollForValue } from './handler-pool-fixture.js';

const SYSTEM_PATH = '/usr/bin:/bin';
const COMPLETE_MACHINE: MachineProbe = { hasUtf8Locale: true, hasPython: true };

let scratch: ReturnType<typeof scratchFolder>;
let runner: LocalJobRunner;
let network: JobNetworkAccess;
let path: string;
const at = (name: string) => join(scratch.path, name);
const install = (name: string, code: string) =>
  writeFileSync(at(`bin/${name}`), `#!/bin/sh\n${code}\n`, { mode: 0o755 });

beforeEach(() => {
  scratch = scratchFolder();
  mkdirSync(at('bin'));
  path = `${at('bin')}:${SYSTEM_PATH}`;
  runner = new LocalJobRunner({ clock }, { path });
  network = new JobNetworkAccess({});
});

afterEach(() => {
  runner.close();
  scratch.remove();
});

function buildRun(line: string, more: Partial<ToolCommandWorkload> = {}): JobRunSpec & { work: ToolCommandWorkload } {
  const command = { script: `${WRAPPER_SCRIPT_HEADER}${line}\n`, configFiles: [], environment: {}, failureRules: [] };
  const work: ToolCommandWorkload = { kind: 'command', command, outputs: [], hasWrapperEnvironment: true, ...more };
  const limits = { walltimeMs: null, logBytesMax: 2 ** 20, killGraceMs: PROCESS_HANG_MS, fetchBytesMax: 1 };
  return { job: 'job', attempt: 1, folder: at('jobs/job-1'), work, limits, cores: 1, memoryMb: 100 };
}

async function isolate(): Promise<JobIsolationSpec> {
  const bubblewrap = await probeBubblewrap(SYSTEM_PATH);
  if ('cause' in bubblewrap) throw new Error(bubblewrap.cause);
  return { bubblewrap, rules: [{ path: at('bin'), access: 'read' }], blobs: [] };
}

describe.each([
  ['an isolated tool', true],
  ['an unisolated tool', false],
])('%s', (_, isIsolated) => {
  const test = isIsolated ? itWithPrograms('bwrap') : it;

  async function run(line: string, options: { setUp?: string; machine?: MachineProbe; active?: ActiveJobRun } = {}) {
    const spec = buildRun(line, { setUp: options.setUp, isolation: isIsolated ? await isolate() : undefined });
    const { machine = await probeMachine(path), active = new ActiveJobRun(spec.folder) } = options;
    const probe = selectProbeForRun(machine, spec);
    const { script, working: cwd, stdout, stderr } = getJobRunFolderPaths(spec.folder);
    createToolRunFolder(spec, spec.work, probe);
    persistJobRunState({ spec, machineBoot: '', givenAt: 0 });
    const start = network.prepare(spec, spec.work, buildToolEnvVarsWithSearchPath(spec, path), (environment, work) =>
      prepareLaunchCommand(spec, work, { script, cwd, environment, purpose: 'tool', probe }),
    );
    const id = await runner.start(spec, start);
    await waitForRunExit(
      { runner, clock, freeBytes: async () => 1e12 },
      { spec, id, active },
      { started() {}, queued() {} },
    );
    const { exitCode } = readJobRunMarkerFiles(spec.folder);
    return { exitCode, stdout: readFileSync(stdout, 'utf8'), stderr: readFileSync(stderr, 'utf8') };
  }

  test('sees the same as after empty set-up code, which takes the long way', async () => {
    const line = `echo "$0 $# $- $SHELLOPTS $BASH"; env | grep -v ^OLDPWD= | sort; declare -F; trap; cat
      grep -E 'Sig(Ign|Blk)' /proc/self/status; ls /proc/self/fd; no-such-program`;
    const seen = await run(line);
    expect(seen).toEqual(await run(line, { setUp: ':' }));
    expect(seen.stdout).toMatch(/^LANG=C\.UTF-8$.*^SigIgn:\s0+$/ms);
    expect(seen.stderr).toBe(`${at('jobs/job-1/tool_script.sh')}: line 4: no-such-program: command not found\n`);
  });

  test('starts bash once, unless set-up code could have changed the locales', async () => {
    install('bash', '[ -z "$TMPDIR" ] || echo "$1" >>"$TMPDIR/calls"; exec /bin/bash "$@"');
    const line = 'cat "$TMPDIR/calls"';
    expect((await run(line)).stdout).not.toContain('--norc');
    expect((await run(line, { setUp: ':' })).stdout).toContain('--norc');
  });

  test('is not given a locale that the machine lacks', async () => {
    install('bash', '[ "$1" != --norc ] && exec /bin/bash "$@"');
    expect((await run('echo "[$LANG]"')).stdout).toBe('[]\n');
  });

  test('gets no folder of commands if the machine has python', async () => {
    install('python', 'echo own');
    expect((await run('python; ls .. | grep -c commands')).stdout).toBe('own\n0\n');
  });

  test('still has python if it was removed after the probe', async () => {
    install('python3', 'echo "three $1"');
    symlinkSync('/bin/bash', at('bin/bash'));
    path = at('bin');
    expect(await run('python "a b"', { machine: COMPLETE_MACHINE })).toEqual({
      exitCode: 0,
      stdout: 'three a b\n',
      stderr: '',
    });
  });

  test('can tidy up when it is cancelled', async () => {
    const active = new ActiveJobRun(at('jobs/job-1'));
    const tidy = 'trap "" TERM; sleep 0.2; echo tidied; exit 7';
    const ended = run(`trap '${tidy}' TERM; : >ready; while :; do sleep 0.02; done`, { active });
    await pollForValue(() => existsSync(at('jobs/job-1/working/ready')));
    active.stop();
    expect(await ended).toMatchObject({ exitCode: 7, stdout: 'tidied\n' });
  });

  test('survives the signals that it sends to its own process group', async () => {
    const line =
      'for name in HUP INT QUIT TERM USR1 USR2; do trap "" $name; kill -$name 0; done; sleep 0.1; echo alive';
    expect(await run(line)).toEqual({ exitCode: 0, stdout: 'alive\n', stderr: '' });
  });

  test('gets a file of authorities, shared under isolation, which no tool changes for the next', async () => {
    writeFileSync(at('own.pem'), rootCertificates[0] ?? '');
    network = new JobNetworkAccess({ NODE_EXTRA_CA_CERTS: at('own.pem') });
    const file = (await run('printf %s "$SSL_CERT_FILE"')).stdout;
    const written = statSync(file).ctimeMs;
    const { stdout: bundle } = await run('cat "$SSL_CERT_FILE"');
    expect(bundle).toContain(rootCertificates[0]);
    expect(file.startsWith(at('jobs/job-1/'))).toBe(!isIsolated);
    if (isIsolated) expect(statSync(file).ctimeMs).toBe(written);
    expect((await run('printf x 1<>"$SSL_CERT_FILE"')).exitCode).toBe(isIsolated ? 1 : 0);
    expect((await run('cat "$SSL_CERT_FILE"')).stdout).toBe(bundle);
    appendFileSync(file, 'more');
    expect((await run('cat "$SSL_CERT_FILE"')).stdout).toBe(bundle);
  });
});

it("does not apply the machine's probe to a run that may see other programs or locales", () => {
  const bubblewrap = { program: 'bwrap', ignoresSignals: true, disablesUserNamespaces: false };
  const plain = buildRun('', { environment: { OTHER: '1' } });
  const others: JobRunSpec[] = [
    { ...plain, batch: { system: 'slurm', gpus: 0, arguments: [] } },
    buildRun('', { place: { kind: 'sandbox', reads: [] } }),
    buildRun('', { environment: { PATH: '/opt' } }),
    buildRun('', { command: { ...plain.work.command, environment: { LOCPATH: '/opt' } } }),
    buildRun('', { isolation: { bubblewrap, blobs: [], rules: [{ path: '/usr/lib/locale', access: 'hidden' }] } }),
  ];
  expect(selectProbeForRun(COMPLETE_MACHINE, plain)).toEqual(COMPLETE_MACHINE);
  for (const spec of others) expect(selectProbeForRun(COMPLETE_MACHINE, spec)).toEqual(UNPROBED_MACHINE);
});
