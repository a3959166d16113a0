/** Tests a job handler in the test's own process, through a fake channel to the node. */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { JobRunSupervisor } from '../../../../node/jobs/handler/handler.js';
import {
  getJobRunFolderPaths,
  type JobRunResult,
  type JobRunSpec,
  type JobRunWorkload,
  type MessageFromJobHandlerProcess,
  type MessageToJobHandlerProcess,
} from '../../../../node/jobs/run-spec.js';
import type { DatasetDiscoveryRule } from '../../../../node/toolbox/tool.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';

let root: string;
let folder: string;
let sendToHandler: (message: MessageToJobHandlerProcess) => void;
let close: () => void;
let finished: Promise<JobRunResult>;
let waiting: Promise<void>;
let freeBytes: number;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'galaxy-handler-'));
  folder = join(root, 'job-1');
  mkdirSync(join(root, 'bin'));
  freeBytes = 1e12;
  let onWaiting = () => {};
  waiting = new Promise((resolve) => {
    onWaiting = resolve;
  });
  finished = new Promise((resolve) => {
    const channel = {
      send: (message: MessageFromJobHandlerProcess) => {
        if (message.type === 'finished') resolve(message.result);
        if (message.type === 'waiting') onWaiting();
      },
      onMessage: (listener: typeof sendToHandler) => {
        sendToHandler = listener;
      },
      onClose: (listener: () => void) => {
        close = listener;
      },
    };
    new JobRunSupervisor(
      {
        channel,
        clock: systemClock,
        datatypes: createDatatypes(),
        log: silentLogger,
        freeBytes: async () => freeBytes,
      },
      { heartbeatMs: 60_000, path: `${join(root, 'bin')}:/usr/bin:/bin` },
    ).start();
  });
});

afterEach(() => {
  close();
  rmSync(root, { recursive: true, force: true });
});

const output = (id: string, overrides: object = {}) => ({
  name: `out${id}`,
  file: join(getJobRunFolderPaths(folder).outputs, `dataset_0${id}.dat`),
  extension: 'txt',
  ...overrides,
});

function buildSpec(work: JobRunWorkload): JobRunSpec {
  const limits = { walltimeMs: null, logBytesMax: 2 ** 20, killGraceMs: 5000, fetchBytesMax: 2 ** 20 };
  return { job: 'j', attempt: 1, folder, work, limits, cores: 1, memoryMb: 100 };
}

function sendRun(work: JobRunWorkload): void {
  sendToHandler({ type: 'run', spec: buildSpec(work) });
}

const command = (
  script: string,
  overrides: Partial<Extract<JobRunWorkload, { kind: 'command' }>> = {},
): JobRunWorkload => ({
  kind: 'command',
  command: { script, configFiles: [], environment: {}, failureRules: [] },
  outputs: [],
  ...overrides,
});

const rule = (pattern: string, overrides: Partial<DatasetDiscoveryRule> = {}): DatasetDiscoveryRule => ({
  pattern,
  directory: '',
  recurse: false,
  matchRelativePath: false,
  format: 'txt',
  visible: true,
  assignPrimary: false,
  sortBy: 'filename',
  sortReverse: false,
  sortNumeric: false,
  fromProvidedMetadata: false,
  ...overrides,
});

describe('preparing a run while its start is being synced', () => {
  it('creates the folder once, and starts no process before the run message', async () => {
    const spec = buildSpec(command('ls'));
    sendToHandler({ type: 'prepare', spec });
    expect(readdirSync(`${folder}.run`)).toEqual([]);
    writeFileSync(join(getJobRunFolderPaths(folder).working, 'kept'), '');
    sendToHandler({ type: 'run', spec, isPrepared: true });
    expect(await finished).toMatchObject({ state: 'ok', stdout: { head: 'kept\n' } });
  });

  it('does not touch a folder that another handler created', () => {
    mkdirSync(join(folder, 'theirs'), { recursive: true });
    sendToHandler({ type: 'prepare', spec: buildSpec(command('true')) });
    expect(readdirSync(folder)).toEqual(['theirs']);
  });

  it('does not affect a later run with the same job id and attempt', async () => {
    sendToHandler({ type: 'prepare', spec: buildSpec(command('echo first')) });
    sendRun(command('echo second'));
    expect((await finished).stdout.head).toBe('second\n');
  });
});

describe('on a full disk', () => {
  const runCopyingTool = () =>
    sendRun(
      command('echo made > made.txt; ln made.txt other; echo a > a.found; ln a.found a', {
        outputs: [output('1', { fromWorkDir: 'made.txt' }), output('2', { discover: [rule('(?P<name>.+)\\.found')] })],
      }),
    );

  const runOutOfSpaceTool = () => {
    const script = 'echo "cat: write error: No space left on device" >&2; exit 1';
    const failureRules = [{ when: 'exit-code' as const, from: 1, to: 255, level: 'fatal' as const, description: '' }];
    sendRun(command('', { command: { script, configFiles: [], environment: {}, failureRules } }));
  };

  it('output collection waits for free space without rerunning the tool', async () => {
    freeBytes = 0;
    runCopyingTool();
    await waiting;
    freeBytes = 1e12;
    const { state, noRoom, outputs, found } = await finished;
    expect({ state, noRoom }).toEqual({ state: 'ok' });
    expect(readFileSync(outputs[0]?.file ?? '', 'utf8')).toBe('made\n');
    expect(readFileSync(found?.[0]?.file ?? '', 'utf8')).toBe('a\n');
  });

  it('a tool that ran out of space is marked for a retry', async () => {
    freeBytes = 1000;
    runOutOfSpaceTool();
    expect(await finished).toMatchObject({ state: 'error', noRoom: true, outputs: [] });
  });

  it('a tool that reports a full disk while space is free fails normally', async () => {
    runOutOfSpaceTool();
    const { state, noRoom } = await finished;
    expect({ state, noRoom }).toEqual({ state: 'error' });
  });

  it('a run can be cancelled while it waits for space', async () => {
    freeBytes = 0;
    runCopyingTool();
    await waiting;
    sendToHandler({ type: 'cancel', job: 'j', attempt: 1 });
    expect(await finished).toMatchObject({ state: 'stopped', outputs: [] });
  });
});

describe('cancelling during indexing', () => {
  const calls = () => readFileSync(join(root, 'calls'), 'utf8').trim().split('\n');

  /** Installs a fake samtools that indexes the first `quick` files. Its next call resolves `begun` and hangs. */
  function installFakeSamtools(quick: number): { begun(): Promise<string> } {
    const fifo = join(root, 'fifo');
    execFileSync('mkfifo', [fifo]);
    const text = [
      '#!/bin/sh',
      `echo "$INDEX_FROM" >> '${join(root, 'calls')}'`,
      'echo index > "$INDEX_TO"',
      `[ "$(wc -l < '${join(root, 'calls')}')" -le ${quick} ] || { echo begun > '${fifo}'; exec sleep 1000; }`,
      '',
    ];
    writeFileSync(join(root, 'bin', 'samtools'), text.join('\n'));
    chmodSync(join(root, 'bin', 'samtools'), 0o755);
    return { begun: () => readFile(fifo, 'utf8') };
  }

  const cancel = () => sendToHandler({ type: 'cancel', job: 'j', attempt: 1 });

  it("stops an upload's current index and skips its remaining items", async () => {
    const { begun } = installFakeSamtools(1);
    const items = ['1', '2', '3'].map((id) => {
      writeFileSync(join(root, id), `bytes of ${id}\n`);
      const flags = { toPosixLines: false, spaceToTab: false, autoDecompress: false };
      return { name: id, source: join(root, id), ...flags, output: output(id, { extension: 'bam' }) };
    });
    sendRun({ kind: 'fetch', items });
    await begun();
    cancel();
    expect(await finished).toMatchObject({ state: 'stopped', message: 'The upload was cancelled.', outputs: [] });
    expect(calls()).toEqual([items[0]?.output.file, items[1]?.output.file]);
    expect(existsSync(items[2]?.output.file ?? '')).toBe(false);
  });

  it('stops a job whose tool has finished, and skips the remaining indexes', async () => {
    const { begun } = installFakeSamtools(1);
    const discover = [rule('(?P<name>.+)\\.bam', { format: 'bam' })];
    sendRun(command('echo a > a.bam; echo b > b.bam; echo c > c.bam', { outputs: [output('1', { discover })] }));
    await begun();
    cancel();
    const result = await finished;
    expect(result).toMatchObject({ state: 'stopped', message: 'The job was cancelled.', outputs: [] });
    expect(result.found).toBeUndefined();
    expect(calls()).toHaveLength(2);
  });
});

describe('a discovered output', () => {
  it('gets the genome build of its rule and the extra files that the tool lists', async () => {
    const discover = [rule('(?P<name>page)\\.html', { format: 'html', assignPrimary: true, genomeBuild: 'hg38' })];
    const metadata = { out1: { datasets: [{ filename: 'page.html', extra_files: 'pictures' }] } };
    const script = `echo '<html>' > page.html; mkdir -p pictures/in; echo x > pictures/in/x.png
      echo '${JSON.stringify(metadata)}' > galaxy.json`;
    sendRun(command(script, { outputs: [output('1', { discover })] }));
    const { state, outputs } = await finished;
    expect([state, outputs.length]).toEqual(['ok', 1]);
    expect(outputs[0]).toMatchObject({ label: 'page', genomeBuild: 'hg38', extension: 'html' });
    const [extra, ...others] = outputs[0]?.extra ?? [];
    expect([extra?.path, others]).toEqual(['in/x.png', []]);
    expect(readFileSync(extra?.file ?? '', 'utf8')).toBe('x\n');
    expect(extra?.file.startsWith(`${getJobRunFolderPaths(folder).outputs}/`)).toBe(true);
  });

  it('is never written through a link that the tool left among the outputs', async () => {
    const outside = join(root, 'outside');
    mkdirSync(outside);
    const metadata = { out1: { datasets: [{ filename: 'a', extra_files: 'd' }] } };
    const { outputs } = getJobRunFolderPaths(folder);
    const script = `echo a > a; mkdir d; echo theirs > d/file; echo '${JSON.stringify(metadata)}' > galaxy.json
      mkdir -p ${outputs}/found; ln -s ${outside} ${outputs}/found/0_files; ln -s ${outside} ${outputs}/found/1_files`;
    sendRun(command(script, { outputs: [output('1', { discover: [rule('a')] })] }));
    const { state, found } = await finished;
    expect(state).toBe('ok');
    expect(found?.[0]?.extra).toMatchObject([{ path: 'file' }]);
    expect(existsSync(join(outside, 'file'))).toBe(false);
  });

  it('is not collected if the tool replaced the output folder with a link', async () => {
    const outside = join(root, 'outside');
    mkdirSync(outside);
    const { outputs } = getJobRunFolderPaths(folder);
    sendRun(
      command(`echo a > a; rm -r ${outputs}; ln -s ${outside} ${outputs}`, {
        outputs: [output('1', { discover: [rule('a')] })],
      }),
    );
    const result = await finished;
    expect(result).toMatchObject({
      state: 'error',
      message: expect.stringContaining('replaced its output folder'),
    });
    expect(existsSync(join(outside, 'found'))).toBe(false);
  });
});

describe('an environment set-up that changes the directory', () => {
  it("finds the job's folder, and leaves the tool in its working folder", async () => {
    sendRun(command('echo "$SET_UP_IN $PWD"', { setUp: 'cd $_GALAXY_JOB_DIR; export SET_UP_IN=$PWD' }));
    expect((await finished).stdout.head).toBe(`${folder} ${getJobRunFolderPaths(folder).working}\n`);
  });
});

describe('a failed environment set-up', () => {
  it('is reported with the last line of stderr, however long the log is', async () => {
    const setUp = 'yes progress | head -c 27000 >&2; echo "no module samtools" >&2; false';
    sendRun(command('true', { setUp }));
    const { state, message, stderr } = await finished;
    expect(state).toBe('error');
    expect(message).toBe('The programs of this tool could not be set up on this node: no module samtools.');
    expect(stderr.file).toBe(getJobRunFolderPaths(folder).stderr);
  });
});

describe('failure patterns', () => {
  it('are matched against the whole log, not only the excerpt in the outcome', async () => {
    const failureRules = [
      { when: 'output', source: 'both', pattern: 'late trouble', level: 'fatal', description: 'Trouble' },
    ] as const;
    const script = 'yes fine | head -c 30000; echo "late trouble"';
    sendRun(
      command(script, { command: { script, configFiles: [], environment: {}, failureRules: [...failureRules] } }),
    );
    expect(await finished).toMatchObject({ state: 'error', message: 'Fatal error: Trouble' });
  });
});
