/** Times large files from their first byte until their dataset is `ok`, and the collection of a tool's large output. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { getTestPassword } from '../support/stand-alone.js';
import {
  type MeasuredNodeProcess,
  type MetricRecorder,
  measureDurationMs,
  requireProcFilesystem,
  waitForIdleCpu,
  withNode,
} from './grow/node-process.js';
import { INGEST_FILE_KINDS, type IngestFile, type IngestFileKind, writeIngestFile } from './ingest/files.js';
import { INGEST_WAIT_MS, timeBareServer, timeHashing, timeProgram } from './ingest/floors.js';
import { type IngestTransport, sendFile } from './ingest/send.js';
import { alignTableCells, type BenchResultRow, BenchResults } from './rows.js';
import {
  findExecutableInPath,
  listChildPidsByParent,
  readPeakMemoryBytes,
  readProcessCpuTimes,
} from './transfer/programs.js';

export interface IngestBenchOptions {
  runs: number;
  mb: number;
  only?: IngestFileKind[];
  via: IngestTransport;
  typed?: boolean;
  floor: boolean;
  folder?: string;
  say: (line: string) => void;
  signal: AbortSignal;
}

interface Session {
  node: MeasuredNodeProcess;
  folder: string;
  visitor: SimulatedUser;
  history: string;
}

/** The programs that read a compressed file once, as the node must. */
const FLOOR_PROGRAMS: Partial<Record<IngestFileKind, [program: string, argument: string]>> = {
  fastq_gz: ['gzip', '-t'],
  bam: ['samtools', 'index'],
};
const POLL_MS = 40;
const PROBE_MS = 100;

export async function benchIngest(
  options: IngestBenchOptions,
): Promise<{ rows: BenchResultRow[]; lines: string[]; notes: string[] }> {
  requireProcFilesystem();
  const results = new BenchResults();
  const recorder =
    (name: string): MetricRecorder =>
    (metric, unit, value) =>
      results.add({ case: name, metric, unit, value });
  const notes: string[] = [];
  const root = await mkdtemp(join(options.folder ?? tmpdir(), 'galaxy-bench-ingest-'));
  try {
    for (const kind of options.only ?? INGEST_FILE_KINDS) {
      const [program] = FLOOR_PROGRAMS[kind] ?? [];
      if (program !== undefined && findExecutableInPath(program) === undefined) {
        notes.push(`${kind} was skipped, because ${program} is not installed.`);
        continue;
      }
      const file = await writeIngestFile(kind, join(root, kind), options.mb * 1e6);
      for (let run = 1; run <= options.runs; run++) {
        options.say(`${kind}: run ${run} of ${options.runs}`);
        if (options.floor) await measureFloor(kind, file, recorder('floor'));
        await measureNode(kind, file, join(root, 'node'), options, recorder('ours'));
      }
      await rm(file.path);
    }
  } finally {
    await rm(root, { recursive: true, force: true });
  }
  return { ...withRatios(results.medians()), notes };
}

function withRatios(rows: BenchResultRow[]): { rows: BenchResultRow[]; lines: string[] } {
  const find = (name: string, metric: string) => rows.find((row) => row.case === name && row.metric === metric)?.value;
  const table = [['', 'ours', 'floor', 'ratio']];
  const ratios: BenchResultRow[] = [];
  for (const [metric, unit] of new Map(rows.map((row) => [row.metric, row.unit]))) {
    const [ours, floor] = [find('ours', metric), find('floor', metric)];
    const ratio = ours !== undefined && floor ? Math.round((100 * ours) / floor) / 100 : undefined;
    if (ratio !== undefined) ratios.push({ case: 'ratio', metric, value: ratio, unit: '×' });
    table.push([`${metric} (${unit})`, ...[ours, floor, ratio].map((value) => String(value ?? '–'))]);
  }
  return { rows: [...rows, ...ratios], lines: alignTableCells(table) };
}

async function measureFloor(kind: IngestFileKind, file: IngestFile, record: MetricRecorder): Promise<void> {
  const server = await timeBareServer(file);
  const command = FLOOR_PROGRAMS[kind];
  const program = command ? await timeProgram(command[0], [command[1], file.path]) : 0;
  record(kind, 's', Math.max(server, program));
  if (command) record(`${kind}_bare_server`, 's', server);
  if (kind !== 'fastq_gz') return;
  const { seconds, cpuSeconds } = await timeHashing(file);
  record('collect', 's', seconds);
  record('collect_cpu', 's', cpuSeconds);
}

/** Uses a new node for each upload, since a node stores the same content only once. */
async function measureNode(
  kind: IngestFileKind,
  file: IngestFile,
  folder: string,
  { via, typed, signal }: IngestBenchOptions,
  record: MetricRecorder,
): Promise<void> {
  const more = via === 'url' ? ['--set', 'uploads.privateHosts=["127.0.0.1"]'] : [];
  await withNode({ folder, signal, more }, async (node) => {
    const visitor = new SimulatedUser(node.url, { timeoutMs: INGEST_WAIT_MS });
    await visitor.signUp('reads@example.org', 'reads', getTestPassword('reads'));
    const session = { node, folder, visitor, history: (await visitor.currentHistory()).id };
    const oneRead = await uploadOneRead(session, `${file.path}.read`);
    await waitForIdleCpu(node);
    const before = readUsage(node);
    const startedAt = systemClock.monotonic();
    const uploading = sendFile(session, file, via, typed ? { ext: file.expected.extension } : {}).then(async (id) => {
      const dataset = await waitUntilOk(session, id);
      record(kind, 's', (systemClock.monotonic() - startedAt) / 1000);
      return { id, dataset };
    });
    record(`${kind}_slowest_response`, 'ms', await findSlowestResponseMs(session, uploading));
    const { id, dataset } = await uploading;
    const after = readUsage(node);
    record(`${kind}_cpu`, 's', after.cpuSeconds - before.cpuSeconds);
    record(`${kind}_written`, '× size', (after.writtenBytes - before.writtenBytes) / file.size);
    record(`${kind}_memory`, 'MB', after.peakBytes / 1e6);
    for (const [field, value] of Object.entries(file.expected)) requireEqual(field, dataset[field], value);
    if (kind === 'bam') requireEqual('number of indexes', (dataset.meta_files as unknown[]).length, 1);
    if (kind === 'fastq_gz') await measureCollection(session, [id, oneRead.id], file.size + oneRead.size, record);
    requireEqual('SHA-256', (await visitor.download(id)).sha256, file.sha256);
  });
  await rm(folder, { recursive: true });
}

/** Uploads a tiny fastq.gz, which also shows that a job handler has started. */
async function uploadOneRead(session: Session, path: string): Promise<{ id: string; size: number }> {
  const bytes = gzipSync('@last\nACGT\n+\nFFFF\n');
  await writeFile(path, bytes);
  const id = await sendFile(session, { path, size: bytes.length }, 'patch', { ext: 'fastqsanger.gz' });
  await waitUntilOk(session, id);
  return { id, size: bytes.length };
}

/** Concatenates two datasets, and times the job from the tool's last write, which is the new blob's modification time. */
async function measureCollection(
  session: Session,
  inputs: string[],
  size: number,
  record: MetricRecorder,
): Promise<void> {
  const { node, visitor, history, folder } = session;
  const [input1, input2] = inputs.map((id) => ({ src: 'hda', id }));
  await waitForIdleCpu(node);
  const { outputs } = await visitor.runTool(history, 'cat1', { input1, 'queries_0|input2': input2 });
  const samples: { at: number; cpuSeconds: number }[] = [];
  const pids = listNodeProcesses(node);
  const sample = () => samples.push({ at: systemClock.now(), cpuSeconds: readUsage(node, pids).cpuSeconds });
  const dataset = await waitUntilOk(session, outputs[0]?.id ?? '', sample);
  const endedAt = systemClock.now();
  const after = readUsage(node, pids);
  requireEqual('extension', dataset.extension, 'fastqsanger.gz');
  requireEqual('size', dataset.file_size, size);
  const blobs = join(folder, 'blobs');
  const files = readdirSync(blobs, { recursive: true, encoding: 'utf8' }).map((name) => statSync(join(blobs, name)));
  const writtenAt = files.find((one) => one.size === size)?.mtimeMs;
  if (writtenAt === undefined) throw new Error("the tool's output is not in the blob folder");
  const before = samples.findLast(({ at }) => at <= writtenAt) ?? samples[0];
  record('collect', 's', (endedAt - writtenAt) / 1000);
  record('collect_cpu', 's', after.cpuSeconds - (before?.cpuSeconds ?? 0));
  record('collect_memory', 'MB', after.peakBytes / 1e6);
}

async function waitUntilOk(
  { visitor, node }: Session,
  id: string,
  onPoll?: () => void,
): Promise<Record<string, unknown>> {
  for (const end = systemClock.monotonic() + INGEST_WAIT_MS; systemClock.monotonic() < end;) {
    onPoll?.();
    const dataset = await visitor.api(`/api/datasets/${id}`);
    if (dataset.state === 'ok') return dataset;
    if (/error|failed|empty/.test(String(dataset.state))) throw new Error(`the dataset failed: ${dataset.misc_info}`);
    await sleep(systemClock, POLL_MS, node.signal);
  }
  throw new Error(`the dataset was not ready within ${INGEST_WAIT_MS / 1000} s`);
}

async function findSlowestResponseMs({ visitor }: Session, work: Promise<unknown>): Promise<number> {
  const ended = work.then(
    () => true,
    () => true,
  );
  let slowest = 0;
  do slowest = Math.max(slowest, await measureDurationMs(() => visitor.api('/api/version')));
  while (!(await Promise.race([ended, sleep(systemClock, PROBE_MS)])));
  return slowest;
}

function listNodeProcesses({ pid }: MeasuredNodeProcess): number[] {
  return [pid, ...(listChildPidsByParent().get(pid) ?? [])];
}

/** Returns the totals of the node and its job handlers. The CPU time and memory of tools are not included. */
function readUsage(node: MeasuredNodeProcess, pids = listNodeProcesses(node)) {
  const total = (read: (pid: number) => number) => pids.reduce((sum, pid) => sum + read(pid), 0);
  return {
    cpuSeconds: total((pid) => readProcessCpuTimes(pid).own),
    peakBytes: total(readPeakMemoryBytes),
    writtenBytes: total(readWrittenBytes),
  };
}

function readWrittenBytes(pid: number): number {
  try {
    return Number(/^wchar: (\d+)$/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
  } catch {
    // The process has exited.
    return 0;
  }
}

function requireEqual(what: string, found: unknown, expected: unknown): void {
  if (found !== expected) throw new Error(`the dataset's ${what} is ${found}, not ${expected}`);
}
