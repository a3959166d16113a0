/** The everyday work that `bench -- server` times. All content is new in each run, so that no server can reuse it. */
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { createReadStream, createWriteStream, statSync } from 'node:fs';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { z } from 'zod';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { scratchFolder } from '../../support/processes.js';
import { asDatasetInput, type BenchAccount, GALAXY_ITEM, GALAXY_ITEMS } from './account.js';
import { type GalaxyClient, hashContent } from './client.js';

export const SERVER_BENCH_TOOL = 'cat1';
const PAGE_ITEMS = 100;
const PAGE_REQUESTS = 5;
const READ_LENGTH = 150;
const READS_PER_CHUNK = 1000;
/** Galaxy's handlers look for new jobs at this interval. */
const GALAXY_POLL_MS = 1000;

export interface ServerBenchSizes {
  jobs: number;
  steps: number;
  mb: number;
  items: number;
}

export interface ServerCaseContext {
  account: BenchAccount;
  client: GalaxyClient;
  sizes: ServerBenchSizes;
  toolVersion: string;
  signal: AbortSignal;
  time<T>(metric: string, work: () => Promise<T>): Promise<T>;
}

export const SERVER_CASES = {
  job: { needsTool: true, run: timeOneJob },
  map: { needsTool: true, run: timeMappedJobs },
  workflow: { needsTool: true, run: timeWorkflow },
  upload: { needsTool: false, run: timeTransfers },
  page: { needsTool: false, run: timeHistoryPage },
};

async function timeOneJob({ account, client, signal, time }: ServerCaseContext): Promise<void> {
  const { history, first, texts } = await pasteList(account, 1);
  // Without a random pause, the job would always arrive in the same phase of a polling server's interval.
  await sleep(systemClock, randomInt(GALAXY_POLL_MS), signal);
  const output = await time('one_job', () => account.runTool(history, SERVER_BENCH_TOOL, { input1: first }));
  await verifyTexts(client, [output], texts);
}

async function timeMappedJobs({ account, client, sizes, time }: ServerCaseContext): Promise<void> {
  const { list, texts } = await pasteList(account, sizes.jobs);
  const history = await account.createHistory();
  const inputs = { input1: { batch: true, values: [{ src: 'hdca', id: list }] } };
  const outputs = await time('mapped_jobs', async () => {
    const request = { history_id: history, tool_id: SERVER_BENCH_TOOL, inputs };
    const submitted = await client.post(z.object({ implicit_collections: GALAXY_ITEMS }), '/api/tools', request);
    await account.waitForJobs(history, sizes.jobs);
    return submitted.implicit_collections[0].id;
  });
  await verifyTexts(client, await listElements(client, history, outputs), texts);
}

async function timeWorkflow({ account, client, sizes, toolVersion, time }: ServerCaseContext): Promise<void> {
  const { first, texts } = await pasteList(account, 1);
  const history = await account.createHistory();
  const input = { type: 'data_input', label: 'sample', tool_state: '{}', input_connections: {} };
  const tools = Array.from({ length: sizes.steps }, (_, previous) => ({
    type: 'tool',
    tool_id: SERVER_BENCH_TOOL,
    tool_version: toolVersion,
    tool_state: JSON.stringify({ input1: { __class__: 'ConnectedValue' }, queries: [] }),
    input_connections: { input1: { id: previous, output_name: previous === 0 ? 'output' : 'out_file1' } },
    workflow_outputs: previous === sizes.steps - 1 ? [{ output_name: 'out_file1', label: 'result' }] : [],
  }));
  const workflow = await account.createWorkflow(
    [input, ...tools].map((step, id) => ({ id, position: { left: 0, top: 150 * id }, ...step })),
  );
  const invocation = await time('workflow', async () => {
    const request = { history_id: history, inputs: { 0: first }, inputs_by: 'step_index' };
    const { id } = await client.post(GALAXY_ITEM, `/api/workflows/${workflow}/invocations`, request);
    account.activeInvocations.add(id);
    await account.waitForJobs(history, sizes.steps);
    account.activeInvocations.delete(id);
    return id;
  });
  const schema = z.object({ outputs: z.object({ result: GALAXY_ITEM.optional() }) });
  const result = await client.poll(
    'The workflow',
    async () => (await client.get(schema, `/api/invocations/${invocation}`)).outputs.result,
  );
  await verifyTexts(client, [result.id], texts);
}

async function timeTransfers({ account, client, sizes, signal, time }: ServerCaseContext): Promise<void> {
  const history = await account.createHistory();
  const upload = async (metric: string, file: string, type: string) => {
    const id = await time(metric, () => account.upload(history, file));
    const { extension } = await client.get(z.object({ extension: z.string() }), `/api/datasets/${id}`);
    verify("upload's datatype", client.printable(extension), type);
    verify("upload's SHA-256", await client.download(id, type, hashContent), await hashContent(createReadStream(file)));
    return id;
  };
  const scratch = scratchFolder('galaxy-bench-server-');
  try {
    const file = join(scratch.path, 'reads.fastq');
    await pipeline(generateReads(sizes.mb * 1e6), createWriteStream(file), { signal });
    await pipeline(createReadStream(file), createGzip({ level: 1 }), createWriteStream(`${file}.gz`), { signal });
    const plain = await upload('upload_fastq', file, 'fastqsanger');
    await upload('upload_fastq_gz', `${file}.gz`, 'fastqsanger.gz');
    // This download is only counted, because hashing it could take longer than receiving it.
    const bytes = await time('download', () => client.download(plain, 'fastqsanger', countBytes));
    verify("download's size", bytes, statSync(file).size);
  } finally {
    scratch.remove();
  }
}

async function timeHistoryPage({ account, client, sizes, time }: ServerCaseContext): Promise<void> {
  const { first } = await pasteList(account, 1);
  const contents = `/api/histories/${await account.createHistory()}/contents`;
  // A list of copies fills the history without running a job for each item.
  await client.post(GALAXY_ITEM, contents, {
    type: 'dataset_collection',
    collection_type: 'list',
    name: 'copies',
    copy_elements: true,
    hide_source_items: false,
    element_identifiers: Array.from({ length: sizes.items }, (_, index) => ({ name: `copy${index}`, ...first })),
  });
  const schema = z.object({ contents: z.array(GALAXY_ITEM), stats: z.object({ total_matches: z.number() }) });
  const headers = { accept: 'application/vnd.galaxy.history.contents.stats+json' };
  const pagePath = `${contents}?v=dev&order=hid&offset=0&limit=${PAGE_ITEMS}&q=deleted&qv=false`;
  // The date is far ahead, so that the poll finds no change whatever the server's clock says.
  const pollPath = `${contents}?v=dev&limit=1000&q=update_time-ge&qv=2100-01-01T00:00:00.000Z`;
  for (let count = 0; count < PAGE_REQUESTS; count++) {
    const page = await time('history_page', () => client.get(schema, pagePath, headers));
    verify("history's length", page.stats.total_matches, sizes.items + 1);
    verify("page's length", page.contents.length, Math.min(PAGE_ITEMS, sizes.items + 1));
    verify(
      'number of changes',
      (await time('history_poll', () => client.get(z.array(GALAXY_ITEM), pollPath))).length,
      0,
    );
  }
}

/** Creates a history with a list of one-line datasets. */
async function pasteList(account: BenchAccount, length: number) {
  const history = await account.createHistory();
  const texts = Array.from({ length }, () => `${randomUUID()}\n`);
  const elements = texts.map((text, index) => ({
    src: 'pasted',
    paste_content: text,
    name: `sample${index}`,
    ext: 'txt',
  }));
  const created = await account.client.post(
    z.object({ jobs: GALAXY_ITEMS, output_collections: GALAXY_ITEMS }),
    '/api/tools/fetch',
    {
      history_id: history,
      targets: [{ destination: { type: 'hdca' }, collection_type: 'list', name: 'samples', elements }],
    },
  );
  await account.waitForJob(created.jobs[0].id);
  const list = created.output_collections[0].id;
  const datasets = await listElements(account.client, history, list);
  verify("list's length", datasets.length, length);
  return { history, list, texts, first: asDatasetInput(datasets[0] as string) };
}

async function listElements(client: GalaxyClient, history: string, list: string): Promise<string[]> {
  const schema = z.object({ elements: z.array(z.object({ object: GALAXY_ITEM })) });
  const { elements } = await client.get(schema, `/api/histories/${history}/contents/dataset_collections/${list}`);
  return elements.map(({ object }) => object.id);
}

async function verifyTexts(client: GalaxyClient, datasets: string[], texts: string[]): Promise<void> {
  verify('number of outputs', datasets.length, texts.length);
  for (const [index, id] of datasets.entries()) {
    verify(
      "output's SHA-256",
      await client.download(id, 'txt', hashContent),
      await hashContent([texts[index] as string]),
    );
  }
}

function verify<T>(what: string, found: T, expected: T): void {
  if (found !== expected) throw new Error(`The result is wrong: the ${what} is ${found} instead of ${expected}.`);
}

async function countBytes(content: AsyncIterable<Buffer>): Promise<number> {
  let bytes = 0;
  for await (const part of content) bytes += part.length;
  return bytes;
}

/** Yields random reads whose qualities are binned like those of current sequencers, so that they compress similarly. */
function* generateReads(bytesMin: number): Generator<string> {
  const draw = (alphabet: string) => {
    const bytes = randomBytes(READ_LENGTH * READS_PER_CHUNK);
    for (let at = 0; at < bytes.length; at++) bytes[at] = alphabet.charCodeAt((bytes[at] as number) % alphabet.length);
    return bytes.toString('latin1');
  };
  for (let bytes = 0, read = 1; bytes < bytesMin;) {
    const [bases, qualities] = [draw('ACGT'), draw('#,:'.padEnd(16, 'F'))];
    let chunk = '';
    for (let at = 0; at < bases.length; at += READ_LENGTH) {
      chunk += `@read.${read++}/1\n${bases.slice(at, at + READ_LENGTH)}\n+\n${qualities.slice(at, at + READ_LENGTH)}\n`;
    }
    bytes += chunk.length;
    yield chunk;
  }
}
