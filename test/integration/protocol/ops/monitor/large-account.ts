/**
 * An in-process node with event loop monitoring, a user with a large history, and the requests that touch the whole
 * history.
 */
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { SimulatedUser } from '../../../../../bin/demo/simulated-user.js';
import { createNode } from '../../../../../node/node.js';
import { DataFolder } from '../../../../../protocol/runtime/data-folder.js';
import { openEventLoopCpuTimeProbe } from '../../../../../protocol/runtime/event-loop.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import {
  datasetCreated,
  HISTORY,
  historyCreated,
  jobEnded,
  jobSubmitted,
  singleFileContent,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import { JOBLESS_NODE_RUNTIME, newNodeOptions, TOKEN } from '../../../../fixtures/protocol/ops/monitor/support.js';

export interface EventLoopBlockReport {
  work: string;
  ms: number;
}

export type NamedApiRequest = readonly [name: string, method: string, path: string, body?: unknown];

const TOOL = `<tool id="cat" name="cat" version="1"><command>cat '$input' > '$out'</command>
<inputs><param name="input" type="data" format="data"/></inputs><outputs><data name="out" format="txt"/></outputs></tool>`;

const datasetId = (index: number) => toHexEntityId(0x10_0000 + index);

/**
 * Creates an account with `items` datasets, of which `jobs` are job outputs, and restarts the node so that no record is
 * cached. `heldMs` computes the blocking threshold from the CPU time that writing the datasets took.
 */
export async function startNodeWithLargeAccount(
  folder: string,
  size: { items: number; jobs: number; heldMs(makingMs: number): number },
) {
  const tools = `${folder}-tools`;
  mkdirSync(tools, { recursive: true });
  writeFileSync(join(tools, 'cat.xml'), TOOL);
  const options = await newNodeOptions(folder, {
    ...{ masterApiKey: TOKEN, passwordHashing: { memoryKiB: 8, iterations: 1, parallelism: 1 } },
    'tools.folders': [tools],
  });
  const first = await createNode(options, DataFolder.open(folder, 'node'), JOBLESS_NODE_RUNTIME);
  await first.start();
  const admin = new SimulatedUser(first.describe().url);
  const headers = { 'x-api-key': TOKEN };
  const json = { email: 'ada@example.org', username: 'ada', password: 'the password of ada' };
  const { id: account } = await admin.api<{ id: string }>('/api/users', { method: 'POST', json, headers });
  const key = await admin.api<string>(`/api/users/${account}/api_key`, { method: 'POST', headers });
  const drafts = Array.from({ length: size.items }, (_, index) => {
    const [id, job, content] = [datasetId(index), toHexEntityId(0x20_0000 + index), singleFileContent('a-blob')];
    const name = `reads ${(index * 7919) % size.items}`;
    if (index >= size.jobs) return [datasetCreated(id, index + 1, { name, content })];
    const output = datasetCreated(id, index + 1, { name, job, output: 'out' });
    return [output, jobSubmitted(job, id), jobEnded(job, { outputs: { out: content } })];
  });
  await first.parts.log.append(account, () => [historyCreated()]);
  const loop = openEventLoopCpuTimeProbe(() => {});
  const before = loop.cpuMs();
  while (drafts.length > 0) await first.parts.log.append(account, () => drafts.splice(0, 1000).flat());
  options['eventLoop.heldMs'] = Math.round(size.heldMs(loop.cpuMs() - before));
  loop.close();
  await first.stop();

  const holds: EventLoopBlockReport[] = [];
  const captureLog = (fields: object, message?: string) => {
    if (message === 'the event loop was blocked') holds.push(fields as EventLoopBlockReport);
  };
  const logger = { ...silentLogger, info: captureLog, warn: captureLog, child: () => logger };
  const node = await createNode(options, DataFolder.open(folder, 'node'), {
    ...JOBLESS_NODE_RUNTIME,
    logger,
    eventLoop: openEventLoopCpuTimeProbe,
  });
  await node.start();

  /** Sends a request and only counts the response bytes, because the client shares the node's event loop. */
  const ask = async ([, method, path, body]: NamedApiRequest) => {
    const isAdmin = path.startsWith('/api/users');
    const text = body === undefined ? '' : JSON.stringify(body);
    const own = { 'x-api-key': isAdmin ? TOKEN : key, 'content-type': 'application/json' };
    const [response] = await once(request(node.describe().url + path, { method, headers: own }).end(text), 'response');
    let bytes = 0;
    for await (const chunk of response) bytes += chunk.length;
    return { status: response.statusCode as number, bytes, isWhole: 'content-length' in response.headers };
  };
  return { node, account, holds, ask, heldMs: options['eventLoop.heldMs'] };
}

/**
 * Yields the large requests, ordered so that each still has work to do. Requests that list items list `many` of them.
 */
export function* listLargeHistoryRequests(
  account: string,
  many: number,
  collection: () => string,
): Iterable<NamedApiRequest> {
  const history = `/api/histories/${HISTORY}`;
  const ids = Array.from({ length: many }, (_, index) => datasetId(index));
  const items = ids.map((id) => ({ id, history_content_type: 'dataset' }));
  const bulk = (operation: string, params?: object): NamedApiRequest => [
    `bulk ${operation}`,
    'PUT',
    `${history}/contents/bulk`,
    { operation, items, params },
  ];
  yield ['detailed contents', 'GET', `${history}/contents?v=dev&view=detailed`];
  yield ['contents by name', 'GET', `${history}/contents?order=name-asc&keys=id`];
  yield ['all datasets', 'GET', '/api/datasets?limit=100000'];
  yield ['all jobs', 'GET', '/api/jobs?limit=100000'];
  yield ['related items', 'GET', `${history}/contents?v=dev&q=related&qv=1`];
  yield ['graph', 'GET', `${history}/graph`];
  yield ['extraction summary', 'GET', `${history}/extraction_summary`];
  yield ['archive listing', 'GET', `${history}/contents/archive`];
  yield ['citations', 'GET', `${history}/citations`];
  yield ['conversions', 'GET', `/api/datasets/${ids[0]}/converted`];
  yield ['equal jobs', 'POST', '/api/jobs/search', { tool_id: 'cat', inputs: {} }];
  yield ["a tool's form", 'GET', `/api/tools/cat/build?history_id=${HISTORY}`];
  yield bulk('add_tags', { tags: ['group:a'] });
  yield ['hide all', 'PUT', `${history}/contents`, { items, visible: false }];
  yield ['discarded datasets', 'GET', '/api/storage/datasets/discarded/summary'];
  yield ['copy the history', 'POST', '/api/histories', { history_id: HISTORY }];
  const elements = ids.map((id) => ({ id, name: id, src: 'hda' }));
  const list = { history_id: HISTORY, collection_type: 'list', element_identifiers: elements, copy_elements: true };
  yield ['make a collection', 'POST', '/api/dataset_collections', list];
  yield ['its elements', 'GET', `/api/dataset_collections/${collection()}/contents/${collection()}`];
  yield ['its jobs', 'GET', `${history}/contents/dataset_collections/${collection()}/jobs_summary`];
  yield ['its tags', 'GET', `${history}/contents/${collection()}/tags`];
  yield ['its converters', 'GET', `/api/dataset_collections/${collection()}/suitable_converters`];
  yield ['a form that offers it', 'GET', `/api/tools/cat/build?history_id=${HISTORY}`];
  yield ['purge it', 'DELETE', `${history}/contents/dataset_collections/${collection()}?purge=true`];
  yield ['make private', 'POST', '/history/make_private', { history_id: HISTORY }];
  yield ['purge the history', 'DELETE', `${history}?purge=true`];
  yield ['delete the user', 'DELETE', `/api/users/${account}`];
  yield ['purge the user', 'DELETE', `/api/users/${account}?purge=true`];
}
