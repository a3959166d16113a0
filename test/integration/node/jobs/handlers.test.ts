import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  JobHandlerProcessPool,
  type JobHandlerProcessPoolOptions,
} from '../../../../node/jobs/handler/handler-pool.js';
import type { UploadJobItem } from '../../../../node/jobs/job.js';
import { findJobProcessesUnderFolder } from '../../../../node/jobs/run-folder/process-sweep.js';
import { getDatasetContent } from '../../../../protocol/account/records.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { compileEntry } from '../../../fixtures/compile.js';
import {
  ANNA_ACCOUNT_ID,
  buildShellSubmission,
  JOB_HISTORY_ID,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { hasPidExited, waitForPidExit } from '../../../fixtures/node/jobs/processes.js';

let fixture: JobManagerFixture;
let pool: JobHandlerProcessPool;

beforeEach(async () => {
  fixture = await JobManagerFixture.create();
  await openWithHandlers();
});

afterEach(async () => {
  await fixture.jobs.stop();
  await pool.stop();
  await removeJobFixtures();
});

async function openWithHandlers(options: Partial<JobHandlerProcessPoolOptions> = {}): Promise<void> {
  pool = new JobHandlerProcessPool(
    { clock: systemClock, log: silentLogger },
    {
      handlers: 1,
      slots: 2,
      heartbeatMs: 200,
      leaseMs: 20_000,
      startMs: 30_000,
      restartMs: 5,
      restartMaxMs: 50,
      stopMs: 10_000,
      logLevel: 'silent',
      entry: compileEntry('test/integration/node/jobs/handler-entry.ts'),
      ...options,
    },
  );
  fixture.executor = pool;
  await pool.start();
  await fixture.open();
}

async function text(dataset: string): Promise<string> {
  return (await fixture.bytes(dataset)).toString('utf8');
}

/** Waits for a job to write the named file in its working folder, and returns the file's text. */
async function waitForWorkingFile(name: string): Promise<string> {
  const jobs = join(fixture.folder, 'jobs');
  return fixture.until(() => {
    for (const run of readdirSync(jobs)) {
      const file = join(jobs, run, 'working', name);
      if (existsSync(file) && readFileSync(file, 'utf8').endsWith('\n')) return readFileSync(file, 'utf8').trim();
    }
    // No event fires when a tool writes a file, so poll.
    systemClock.after(10, () => fixture.poke());
    return undefined;
  });
}

describe('a job', () => {
  it('runs in its own folder with a clean environment, and its output becomes a blob', async () => {
    process.env.GALAXY_NODE_MASTER_API_KEY = 'a-secret-of-the-node';
    const { job, output } = await fixture.submit(
      'env | sort > $out_out; pwd >> $out_out; echo said; echo complained >&2',
    );
    const outcome = await fixture.ended(job);
    delete process.env.GALAXY_NODE_MASTER_API_KEY;
    expect(outcome).toMatchObject({ state: 'ok', exitCode: 0, stdout: 'said\n', stderr: 'complained\n' });
    expect(outcome.commandLine).toContain('env | sort');
    expect(outcome.metrics).toMatchObject({ galaxy_slots: 1, galaxy_memory_mb: 1024 });
    const seen = await text(output);
    const folder = join(fixture.folder, 'jobs', `${job}-1`);
    for (const line of [
      `HOME=${folder}/home`,
      `TMPDIR=${folder}/tmp`,
      'LC_COLLATE=C',
      'GALAXY_SLOTS=1',
      `${folder}/working`,
    ]) {
      expect(seen.split('\n')).toContain(line);
    }
    expect(seen).not.toContain('a-secret-of-the-node');
    await fixture.idle();
    expect(existsSync(folder)).toBe(false);
  });

  it.each([
    ['Latin-1', "printf 'caf\\351\\n'", 'C'],
    ['Latin-1 after much ASCII', "{ seq 400000; printf '\\351'; }", 'C'],
    ['Latin-1 in gzip', "printf 'caf\\351\\n' | gzip", 'C'],
    ['Latin-1 in the name of a read', "printf '@caf\\351\\nA\\n+\\nI\\n'", 'C'],
    ['UTF-8 whose characters cross the ends of chunks', 'yes é | head -n 1000000', ''],
    ['binary data', "printf 'caf\\351\\0'", ''],
    ['a truncated gzip file', 'seq 1000 | gzip | head -c 100', ''],
  ])('that reads %s (%s) has the LC_ALL "%s"', async (_name, write, locale) => {
    const { output: input } = await fixture.submit(`${write} > $out_out`);
    const { job, output } = await fixture.submit(': $in; echo "$LC_ALL" > $out_out', { input });
    expect((await fixture.ended(job)).state).toBe('ok');
    expect(await text(output)).toBe(`${locale}\n`);
  });

  it('keeps the lines of an input in Latin-1', async () => {
    const { output: input } = await fixture.submit("printf 'Miller\\nM\\374ller\\nJones\\n' > $out_out");
    const { job, output } = await fixture.submit('grep M.ller $in > $out_out', { input });
    expect((await fixture.ended(job)).message).toBeUndefined();
    expect((await fixture.bytes(output)).toString('latin1')).toBe('Miller\nMüller\n');
  });

  it.each([
    ["sh -c 'kill -SEGV $$' | sort > $out_out", 'sh was ended by signal SIGSEGV'],
    ['no_such_mapper 2> log | sort > $out_out', 'no_such_mapper could not be started'],
  ])('fails with the cause in `%s`', async (command, cause) => {
    const { job } = await fixture.submit(command);
    expect(await fixture.ended(job)).toMatchObject({ state: 'error', message: expect.stringContaining(cause) });
  });

  it('reads the output of another job', async () => {
    const { output } = await fixture.submit('printf "b\\na\\n" > $out_out');
    const { job, output: sorted } = await fixture.submit('sort $in > $out_out', { input: output });
    const outcome = await fixture.ended(job);
    expect(await text(sorted)).toBe('a\nb\n');
    expect(Object.keys(outcome.inputBlobs ?? {})).toEqual([output]);
  });

  it('that fails reports its exit code and saves its outputs in the error state', async () => {
    const { job, output } = await fixture.submit('echo half > $out_out; echo why >&2; exit 3');
    expect(await fixture.ended(job)).toMatchObject({
      state: 'error',
      exitCode: 3,
      message: 'Fatal error: Exit code 3',
    });
    const view = await fixture.view();
    const record = view.get('dataset', output);
    expect(record && getDatasetContent(view, record)).toMatchObject({
      state: 'error',
      info: 'Fatal error: Exit code 3\nwhy\n',
    });
    expect(await text(output)).toBe('half\n');
  });

  it('that writes nothing gets an empty output with an explanation', async () => {
    const { job } = await fixture.submit('true');
    const { outputs } = await fixture.ended(job);
    expect(outputs.out).toMatchObject({ state: 'empty', size: 0, info: 'The tool did not write this output.' });
  });

  it('with long logs stores the first 8 KiB in the entry and the full logs in blobs', async () => {
    const { job } = await fixture.submit('yes 123456789 | head -n 5000; yes e | head -n 9000 >&2');
    const outcome = await fixture.ended(job);
    expect(outcome.stdout).toHaveLength(8192);
    expect(fixture.blobs.size(outcome.stdoutBlob ?? '')).toBe(50_000);
    expect(fixture.blobs.size(outcome.stderrBlob ?? '')).toBe(18_000);
  });

  it('collects from_work_dir outputs from the working folder', async () => {
    fixture.toolbox.fromWorkDir = { out: 'sub/result.txt' };
    const { output, job } = await fixture.submit('mkdir sub; echo made > sub/result.txt');
    await fixture.ended(job);
    expect(await text(output)).toBe('made\n');
  });

  it('is safe from command injection through a file name', async () => {
    const marker = join(fixture.folder, 'owned');
    const name = `x'; touch ${marker}; echo '$(touch ${marker})`;
    const source = join(fixture.folder, 'upload');
    writeFileSync(source, 'harmless\n');
    const { outputs, job } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: 'upload1',
      items: [{ ...buildUploadItem('txt'), name, source: { kind: 'file', path: source } }],
    });
    await fixture.ended(job);
    const { job: next, output } = await fixture.submit('cat $in > $out_out', { input: outputs.output0 });
    expect(await fixture.ended(next)).toMatchObject({ state: 'ok' });
    expect(await text(output)).toBe('harmless\n');
    expect(existsSync(marker)).toBe(false);
  });
});

describe('cancelling a running job', () => {
  it('kills its whole process group and a process that left the group', async () => {
    const { job } = await fixture.submit('sleep 1000 & echo $! > inner; setsid sleep 1000 & echo $! > outer; wait');
    const inner = Number(await waitForWorkingFile('inner'));
    const outer = Number(await waitForWorkingFile('outer'));
    expect([hasPidExited(inner), hasPidExited(outer)]).toEqual([false, false]);
    await fixture.jobs.cancel(ANNA_ACCOUNT_ID, job);
    expect(await fixture.ended(job)).toMatchObject({ state: 'deleted' });
    await waitForPidExit(inner);
    await waitForPidExit(outer);
    expect(findJobProcessesUnderFolder(join(fixture.folder, 'jobs'))).toEqual([]);
  });
});

describe('handlers that cannot start', () => {
  it('leave jobs queued with a reason, and do not block shutdown', async () => {
    await fixture.close();
    await pool.stop();
    await openWithHandlers({ entry: join(fixture.folder, 'no-such-script.js') });
    const { job } = await fixture.submit('true');
    expect(fixture.jobs.local(job)).toEqual({
      state: 'queued',
      reason: 'first in the queue; 0 jobs running, 2 slots; no job handler is ready',
    });
  });
});

describe('an upload', () => {
  async function upload(item: Partial<UploadJobItem> & { bytes?: Uint8Array | string; file?: string }) {
    const { bytes, file = 'upload', ...rest } = item;
    const path = join(fixture.folder, file);
    if (bytes !== undefined) writeFileSync(path, bytes);
    const source = rest.source ?? ({ kind: 'file', path } as const);
    const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: '__DATA_FETCH__',
      items: [{ ...buildUploadItem('auto'), ...rest, source }],
    });
    const outcome = await fixture.ended(job);
    await fixture.idle();
    return { outcome, content: outcome.outputs.output0, dataset: outputs.output0 ?? '', path };
  }

  it('of pasted text becomes a dataset and leaves no spool file', async () => {
    const { outcome, content, dataset } = await upload({ source: { kind: 'text', text: 'a\r\nb' } });
    expect(outcome).toMatchObject({ state: 'ok' });
    expect(content).toMatchObject({ state: 'ok', extension: 'txt' });
    expect(content).not.toHaveProperty('createdFrom');
    expect(await text(dataset)).toBe('a\nb\n');
    expect(readdirSync(join(fixture.folder, 'jobs', 'spool'))).toEqual([]);
  });

  it('removes the uploaded file once the outcome is written', async () => {
    const { path, dataset } = await upload({ bytes: '>a\nACGT\n' });
    expect(await text(dataset)).toBe('>a\nACGT\n');
    expect(existsSync(path)).toBe(false);
  });

  it('of gzip is decompressed, but a compressed fastq stays as it is', async () => {
    const plain = await upload({ bytes: gzipSync('>a\nACGT\n'), file: 'genome' });
    expect(plain.content?.extension).toBe('fasta');
    expect(await text(plain.dataset)).toBe('>a\nACGT\n');
    const reads = gzipSync('@r\nA\n+\nI\n');
    const fastq = await upload({ bytes: reads, file: 'reads.fastq.gz' });
    expect(fastq.content?.extension).toBe('fastqsanger.gz');
    expect(await fixture.bytes(fastq.dataset)).toEqual(reads);
  });

  it('of an empty file becomes an empty dataset', async () => {
    const { outcome, content } = await upload({ bytes: '' });
    expect(outcome.state).toBe('ok');
    expect(content).toMatchObject({ state: 'empty', size: 0 });
  });

  it('of binary data is stored unchanged', async () => {
    const bytes = Uint8Array.from({ length: 3000 }, (_, index) => (index * 7) % 256);
    const { dataset } = await upload({ bytes });
    expect(new Uint8Array(await fixture.bytes(dataset))).toEqual(bytes);
  });

  it('that cannot be read fails with the reason, without affecting other files in the request', async () => {
    const good = join(fixture.folder, 'good');
    writeFileSync(good, 'fine\n');
    const { job } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: '__DATA_FETCH__',
      items: [
        { ...buildUploadItem('txt'), source: { kind: 'file', path: join(fixture.folder, 'missing') } },
        { ...buildUploadItem('txt'), source: { kind: 'file', path: good } },
      ],
    });
    const outcome = await fixture.ended(job);
    expect(outcome.state).toBe('ok');
    expect(outcome.outputs.output0).toMatchObject({
      state: 'error',
      info: 'The uploaded file no longer exists. Upload it again.',
    });
    expect(outcome.outputs.output1?.state).toBe('ok');
  });

  it('still runs on the node that has the files after the account has moved', async () => {
    fixture.jobs.stopTaking();
    const { job } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
      history: JOB_HISTORY_ID,
      tool: '__DATA_FETCH__',
      items: [{ ...buildUploadItem('txt'), source: { kind: 'text', text: 'mine\n' } }],
    });
    fixture.leases.set(ANNA_ACCOUNT_ID, undefined);
    await fixture.jobs.across.release(ANNA_ACCOUNT_ID);
    fixture.jobs.resumeTaking();
    await fixture.untilState(job, 'running');
    await fixture.idle();
    expect(fixture.jobs.undelivered).toBe(1);
    fixture.leases.set(ANNA_ACCOUNT_ID, 2);
    await fixture.jobs.across.adopt(ANNA_ACCOUNT_ID);
    expect(await fixture.ended(job)).toMatchObject({ state: 'ok', epoch: 1, attempt: 1 });
  });
});

describe('concurrent jobs', () => {
  it('each finish exactly once on two handlers', async () => {
    await fixture.close();
    await pool.stop();
    await openWithHandlers({ handlers: 2, slots: 4 });
    const submitted = await fixture.jobs.submit(
      ANNA_ACCOUNT_ID,
      Array.from({ length: 40 }, (_, index) => buildShellSubmission(`echo ${index} > $out_out`)),
    );
    for (const { job } of submitted) expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
    const texts = await Promise.all(submitted.map(({ outputs }) => text(outputs.out ?? '')));
    expect(texts).toEqual(Array.from({ length: 40 }, (_, index) => `${index}\n`));
    await fixture.idle();
    expect(fixture.jobs.counts()).toEqual({ queued: 0, running: 0, slots: 4 });
  });
});

function buildUploadItem(extension: string): UploadJobItem {
  return {
    name: 'file name',
    extension,
    genomeBuild: '?',
    toPosixLines: true,
    spaceToTab: false,
    autoDecompress: true,
    tags: [],
    source: { kind: 'text', text: '' },
  };
}
