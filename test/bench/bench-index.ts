/** Times how long a user waits for the index of a BAM file, against `samtools index` on the same file. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { getTestPassword } from '../support/stand-alone.js';
import { measureDurationMs, requireProcFilesystem, waitForIdleCpu, withNode } from './grow/node-process.js';
import { type IngestFile, writeIngestFile } from './ingest/files.js';
import { INGEST_WAIT_MS, timeProgram } from './ingest/floors.js';
import { sendFile } from './ingest/send.js';
import { type BenchResultRow, BenchResults, formatResultTable } from './rows.js';
import { findExecutableInPath } from './transfer/programs.js';

export interface IndexBenchOptions {
  runs: number;
  mb: number[];
  folder?: string;
  say: (line: string) => void;
  signal: AbortSignal;
}

interface Session {
  visitor: SimulatedUser;
  history: string;
}

/** Polls get rarer as the wait goes on, because they take processor time from the indexing. */
const POLL = { msMin: 5, shareOfWait: 0.05 };
/** Datatypes with the same content and metadata as `bam`, but no index. */
const [UNINDEXED, OTHER_UNINDEXED] = ['unsorted.bam', 'qname_input_sorted.bam'];

export async function benchIndex(options: IndexBenchOptions): Promise<{ rows: BenchResultRow[]; lines: string[] }> {
  requireProcFilesystem();
  if (findExecutableInPath('samtools') === undefined) throw new Error('this benchmark needs samtools');
  const results = new BenchResults();
  const root = await mkdtemp(join(options.folder ?? tmpdir(), 'galaxy-bench-index-'));
  try {
    for (const mb of options.mb) {
      const file = await writeIngestFile('bam', join(root, 'reads.bam'), mb * 1e6);
      const name = `${Math.round(file.size / 1e6)} MB`;
      for (let run = 1; run <= options.runs; run++) {
        options.say(`${name}: run ${run} of ${options.runs}`);
        const samtools = 1000 * (await timeProgram('samtools', ['index', file.path]));
        results.add({ case: name, metric: 'samtools', unit: 'ms', value: samtools });
        for (const [metric, value] of Object.entries(await measureNode(file, join(root, 'node'), options.signal)))
          results.add({ case: name, metric, unit: 'ms', value });
      }
      const median = (metric: string) => results.median(name, metric);
      const addRatio = (metric: string, ms: number) =>
        results.add({ case: name, metric, unit: '×', value: ms / median('samtools') });
      for (const way of ['upload', 'edit']) addRatio(`${way}_added`, median(way) - median(`${way}_unindexed`));
      addRatio('edit_whole', median('edit'));
    }
  } finally {
    await rm(root, { recursive: true, force: true });
  }
  const rows = results.medians();
  return { rows, lines: formatResultTable(rows) };
}

/** Uses a new node for each upload, since a node stores the same content only once. */
async function measureNode(file: IngestFile, folder: string, signal: AbortSignal): Promise<Record<string, number>> {
  const times: Record<string, number> = {};
  const warmUp = await writeIngestFile('bam', `${file.path}.first`, 1);
  for (const ext of ['bam', UNINDEXED]) {
    await withNode({ folder, signal }, async (node) => {
      const visitor = new SimulatedUser(node.url, { timeoutMs: INGEST_WAIT_MS });
      await visitor.signUp('reads@example.org', 'reads', getTestPassword('reads'));
      const session = { visitor, history: (await visitor.currentHistory()).id };
      const time = async (metric: string, work: () => Promise<unknown>) => {
        await waitForIdleCpu(node);
        times[metric] = await measureDurationMs(work);
      };
      await changeDatatype(session, await upload(session, warmUp, ext, signal), 'bam', signal);
      let id = '';
      await time(ext === 'bam' ? 'upload' : 'upload_unindexed', async () => {
        id = await upload(session, file, ext, signal);
      });
      if (ext !== UNINDEXED) return;
      await time('edit_unindexed', () => changeDatatype(session, id, OTHER_UNINDEXED, signal));
      await time('edit', () => changeDatatype(session, id, 'bam', signal));
    });
    await rm(folder, { recursive: true });
  }
  return times;
}

async function upload(session: Session, file: IngestFile, ext: string, signal: AbortSignal): Promise<string> {
  const id = await sendFile(session, file, 'patch', { ext });
  await waitUntilReady(session, id, ext === 'bam', signal);
  return id;
}

async function changeDatatype(session: Session, id: string, datatype: string, signal: AbortSignal): Promise<void> {
  await session.visitor.api(`/api/histories/${session.history}/contents/${id}`, { method: 'PUT', json: { datatype } });
  await waitUntilReady(session, id, datatype === 'bam', signal);
}

async function waitUntilReady({ visitor }: Session, id: string, hasIndex: boolean, signal: AbortSignal) {
  const start = systemClock.monotonic();
  for (let waitedMs = 0; waitedMs < INGEST_WAIT_MS; waitedMs = systemClock.monotonic() - start) {
    const dataset = await visitor.api<{ state: string; misc_info: string | null; meta_files: unknown[] }>(
      `/api/datasets/${id}`,
    );
    if (dataset.state === 'ok' && dataset.meta_files.length === Number(hasIndex)) return;
    if (dataset.state === 'error' || dataset.misc_info?.includes('no index'))
      throw new Error(`the dataset failed: ${dataset.misc_info}`);
    await sleep(systemClock, Math.max(POLL.msMin, POLL.shareOfWait * waitedMs), signal);
  }
  throw new Error(`the dataset was not ready within ${INGEST_WAIT_MS / 1000} s`);
}
