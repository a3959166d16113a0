import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type LocalProcessOptions, runLocalProcess } from '../../../../node/jobs/runners/local.js';
import { sleep, systemClock } from '../../../../protocol/runtime/clock.js';
import { waitForPidExit } from '../../../fixtures/node/jobs/processes.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-local-'));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

function run(script: string, options: Partial<LocalProcessOptions> = {}) {
  const file = join(folder, 'script.sh');
  writeFileSync(file, script);
  return runLocalProcess(
    { clock: systemClock },
    {
      argv: ['/bin/sh', file],
      cwd: folder,
      environment: { PATH: process.env.PATH ?? '' },
      stdoutFile: join(folder, 'stdout'),
      stderrFile: join(folder, 'stderr'),
      logBytesMax: 10_000,
      walltimeMs: null,
      killGraceMs: 200,
      ...options,
    },
  );
}

describe('a local run', () => {
  it('returns its exit code and writes stdout and stderr separately', async () => {
    const end = await run('echo out; echo err >&2; exit 7').ended;
    expect(end).toEqual({ exitCode: 7, signal: null, stdoutBytes: 4, stderrBytes: 4 });
    expect(readFileSync(join(folder, 'stdout'), 'utf8')).toBe('out\n');
    expect(readFileSync(join(folder, 'stderr'), 'utf8')).toBe('err\n');
  });

  it('is stopped when it floods stderr, and the log is saved up to the limit', async () => {
    const end = await run('yes flood >&2').ended;
    expect(end.stopped).toEqual({
      by: 'limit',
      message: 'The tool wrote more than 10000 bytes to its standard error and was stopped.',
    });
    expect(statSync(join(folder, 'stderr')).size).toBe(10_000);
  });

  it('is stopped with a disk-full reason when its log cannot be written', async () => {
    const end = await run('echo x >&2; sleep 1000', { stderrFile: '/dev/full' }).ended;
    expect(end.stopped).toEqual({ by: 'room', message: 'The disk of the node is full.' });
  });

  it('is stopped when it takes too long', async () => {
    const end = await run('sleep 1000', { walltimeMs: 100 }).ended;
    expect(end.stopped).toEqual({
      by: 'limit',
      message: 'The job ran longer than its time limit of 0.1 seconds and was stopped.',
    });
    expect(end.signal).toBe('SIGTERM');
  });

  it('that ignores SIGTERM is killed after the grace period', async () => {
    const started = run("trap '' TERM; echo ready; while :; do sleep 1000; done");
    while (!existsSync(join(folder, 'stdout'))) await sleep(systemClock, 10);
    started.stop();
    const end = await started.ended;
    expect(end.signal).toBe('SIGKILL');
    expect(end.stopped?.by).toBe('cancel');
  });

  it('kills its background processes on exit', async () => {
    const end = await run('sleep 1000 & echo $!').ended;
    expect(end.exitCode).toBe(0);
    const pid = Number(readFileSync(join(folder, 'stdout'), 'utf8'));
    expect(pid).toBeGreaterThan(1);
    await waitForPidExit(pid);
  });

  it('that cannot start reports the reason', async () => {
    const end = await run('true', { cwd: join(folder, 'missing') }).ended;
    expect(end.stopped?.message).toContain('could not be started');
  });
});
