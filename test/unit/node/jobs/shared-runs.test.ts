/** Tests what a batch run does on its machine, and what the node accepts of it, without a batch system. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { JobRunResultCollector, type JobRunResultCollectorHelpers } from '../../../../node/jobs/handler/collector.js';
import { createToolRunFolder } from '../../../../node/jobs/handler/run-environment.js';
import { buildFileSizesScript, expectFileSizes, waitForRunFiles } from '../../../../node/jobs/run-folder/file-sizes.js';
import { getJobRunStateFolder, writeJobRunMarkerFile } from '../../../../node/jobs/run-folder/run-state.js';
import { relocateBatchRun } from '../../../../node/jobs/run-folder/shared-run.js';
import type { JobRunSpec, JobSandboxPathAccessRule } from '../../../../node/jobs/run-spec.js';
import { buildIsolatedBatchCommand } from '../../../../node/jobs/runners/batch-isolation.js';
import type { ToolCommandWorkload } from '../../../../node/jobs/runners/start.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { quoteForShell } from '../../../../protocol/runtime/text/shell.js';
import { FakeDatatypes } from '../../../fixtures/node/jobs/fakes.js';
import { ManualClock } from '../../../support/manual-clock.js';

const command = { script: '', configFiles: [], environment: {}, failureRules: [] };
const work: ToolCommandWorkload = { kind: 'command', command, outputs: [] };

function createRun() {
  const root = mkdtempSync(join(tmpdir(), 'shared-run-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const at = (name: string) => join(root, name);
  const limits = { walltimeMs: null, logBytesMax: 100, killGraceMs: 1, fetchBytesMax: 1 };
  const local: JobRunSpec = {
    ...{ job: 'j', attempt: 1, folder: at('data/jobs/j-1'), cores: 1, memoryMb: 1, work, limits },
    batch: { system: 'slurm', gpus: 0, arguments: [] },
  };
  const spec = relocateBatchRun(local, at("it's shared/jobs"));
  createToolRunFolder(spec, work);
  return { spec, at };
}

describe('the files of a finished run', () => {
  function finishRun() {
    const { spec, at } = createRun();
    const output = `${spec.folder}/outputs/a\nb.dat`;
    writeFileSync(output, 'complete');
    writeFileSync(Buffer.concat([Buffer.from(`${spec.folder}/working/`), Buffer.from([0xff])]), 'x');
    symlinkSync('/nowhere', `${spec.folder}/working/link`);
    expectFileSizes(spec);
    const cwd = getJobRunStateFolder(spec.folder);
    execFileSync('/bin/sh', ['-c', buildFileSizesScript(quoteForShell(spec.folder))], { cwd });
    return { spec, output, at, list: join(cwd, 'sizes') };
  }

  /** Waits for the files as the node does. `onWait` is called whenever the node has to wait. */
  async function wait(spec: JobRunSpec, onWait = () => {}) {
    const clock = new ManualClock();
    const waiting = waitForRunFiles(clock, spec, new AbortController().signal);
    while ((await Promise.race([waiting, setImmediate('waiting')])) === 'waiting') {
      if (clock.timersLeft > 0) onWait();
      clock.advance(1000);
    }
    return waiting;
  }

  it('are accepted once they have the listed sizes, and are not checked again after outputs have moved', async () => {
    const { spec, output } = finishRun();
    writeFileSync(output, '');
    expect(await wait(spec, () => writeFileSync(output, 'complete'))).toBeUndefined();
    rmSync(output);
    expect(await wait(spec)).toBeUndefined();
  });

  it('are listed in the same way on a machine without GNU find', () => {
    const { spec, at, list } = finishRun();
    for (const name of ['private-tmp', 'working/private-a', 'working/..b *']) mkdirSync(join(spec.folder, name));
    const names = ['private-tmp/a', 'working/private-a/.b', 'working/..b */-c\\n\n', 'working/.nfs01'];
    for (const name of [...names, ...Array.from({ length: 250 }, (_, n) => `working/${n}`)])
      writeFileSync(join(spec.folder, name), name);
    symlinkSync('..', join(spec.folder, 'working/loop'));
    mkdirSync(at('bin'));
    writeFileSync(at('bin/find'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    const listWith = (PATH: string) => {
      execFileSync('/bin/sh', ['-c', buildFileSizesScript(quoteForShell(spec.folder))], {
        cwd: getJobRunStateFolder(spec.folder),
        env: { PATH },
      });
      return readFileSync(list, 'latin1').split('\0').sort();
    };
    expect(listWith(`${at('bin')}:/usr/bin:/bin`)).toEqual(listWith('/usr/bin:/bin'));
  });

  it.each<[string, (run: ReturnType<typeof finishRun>) => void]>([
    ['an output stays short', ({ output }) => writeFileSync(output, 'comp')],
    ['an output stays missing', ({ output, at }) => renameSync(output, at('away'))],
    ['the list stays empty', ({ list }) => writeFileSync(list, '')],
  ])('cannot make the job succeed if %s', async (_case, spoil) => {
    const run = finishRun();
    spoil(run);
    const stale = await wait(run.spec);
    for (const name of ['exit.0', 'done']) writeJobRunMarkerFile(run.spec.folder, name);
    const deps = { clock: new ManualClock(), datatypes: new FakeDatatypes(), log: silentLogger };
    const collector = new JobRunResultCollector({ ...deps, freeBytes: async () => 2 ** 40 }, { path: '' });
    const saved = { spec: run.spec, machineBoot: '', givenAt: 0 };
    expect(await collector.collect(saved, work, undefined, { stale } as JobRunResultCollectorHelpers)).toEqual({
      lost: expect.stringContaining('did not all become visible'),
    });
  });
});

describe("the mounts that a job's machine plans", () => {
  /** Builds the script, lets `change` make the machine differ from the node, and returns bubblewrap's arguments. */
  function plan(rulesOf: (at: (name: string) => string) => JobSandboxPathAccessRule[], change: string): string {
    const { spec, at } = createRun();
    mkdirSync(at('bin'));
    writeFileSync(at('bin/bwrap'), '#!/bin/sh\n', { mode: 0o755 });
    const start = { script: '/s', cwd: '/', environment: {}, purpose: 'tool' } as const;
    const isolation = { rules: rulesOf(at), blobs: [], isRequired: true };
    const { argumentsScript } = buildIsolatedBatchCommand(spec.folder, isolation, start, false);
    const env = { PATH: `${at('bin')}:/usr/bin:/bin` };
    const script = `${change}\n${argumentsScript}\nprintf '%s ' "$@"`;
    return execFileSync('/bin/sh', ['-c', script], { cwd: at(''), env, encoding: 'utf8' }).replaceAll(at(''), '');
  }

  it('hide the place to which a path leads there, and skip what does not exist there', () => {
    const mounts = plan(
      (at) => [
        { path: at('mnt'), access: 'read' },
        { path: at('store/tools'), access: 'read' },
        { path: at('store'), access: 'hidden' },
        { path: at('absent'), access: 'hidden' },
      ],
      'mkdir -p mnt/store opt; ln -s mnt/store store; ln -s ../../opt store/tools',
    );
    expect(mounts).toMatch(
      /--ro-bind \/opt \/opt .*--tmpfs \/mnt\/store .*--symlink \.\.\/\.\.\/opt \/mnt\/store\/tools /,
    );
    expect(mounts).toContain('--symlink mnt/store /store ');
    expect(mounts).not.toContain('absent');
  });

  it('apply the last rule for a path, and keep the parents of a hidden folder from being renamed', () => {
    const mounts = plan(
      (at) => [
        { path: at('scratch'), access: 'write' },
        { path: at('scratch/a/keys'), access: 'read' },
        { path: at('same'), access: 'hidden' },
      ],
      'mkdir -p scratch/a/keys; ln -s scratch/a/keys same',
    );
    expect(mounts).toMatch(/--dev-bind \/scratch\/a \/scratch\/a .*--tmpfs \/scratch\/a\/keys /);
    expect(mounts).not.toContain('--ro-bind /scratch/a/keys');
  });

  it('do not follow a link from a writable folder into a hidden one, or shorten an unusual name', () => {
    const mounts = plan(
      (at) => [
        { path: at('scratch'), access: 'write' },
        { path: at('scratch/tmp'), access: 'write' },
        { path: at('keys'), access: 'hidden' },
        { path: at('keys/a\n'), access: 'read' },
      ],
      "mkdir -p scratch keys/store; ln -s ../keys/store scratch/tmp; touch keys/a 'keys/a\n'",
    );
    expect(mounts).toContain('--ro-bind /keys/a\n /keys/a\n ');
    expect(mounts).not.toContain('keys/store');
  });
});
