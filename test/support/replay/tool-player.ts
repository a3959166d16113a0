/** Runs tool cases through the API of a standalone node of one version, and describes their outputs. */

import { mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import type { GalaxyApiClient } from '../../../bin/node-commands/api-client.js';
import { spawnProgram } from '../processes.js';
import { buildNodeStartArguments, eventually, signUpTestUser } from '../stand-alone.js';
import { startDownloadSite } from './download-site.js';
import type { JsonValue } from './paths.js';
import { buildKnownSettings, type RequestReplayerOptions, UNFINISHED_JOB_STATES } from './player.js';
import { describeOutputBytes } from './tool-bytes.js';
import type { ToolCase } from './tool-cases.js';
import { ToolInputs } from './tool-inputs.js';

const HOST = getLoopbackAddress(3, 171);
/** Cases in progress at a time. More than the node has slots, so that no slot waits for a request. */
const CONCURRENT_CASES = 5;
/** Parameters of a case that belong beside `inputs` in the request. */
const REQUEST_FIELDS = ['targets', 'credentials_context'];

interface Output {
  id: string;
  output_name?: string;
  history_content_type?: string;
}

interface Collection {
  collection_type: string;
  elements: { element_identifier: string; object: Collection | { id: string } }[];
}

export interface ToolRun {
  /** What is recorded and compared. */
  result: JsonValue;
  /** The node's messages and the tool's requirements, which help to find the cause of a difference. */
  details: string;
}

/** Returns each case's run by its text. The node runs until `killAllPrograms`. */
export async function playToolCases(
  cases: readonly ToolCase[],
  { folder, release, packageFolder }: RequestReplayerOptions,
): Promise<Map<string, ToolRun>> {
  const more = buildKnownSettings(release, {
    'jobs.slots': '3',
    'uploads.privateHosts': JSON.stringify([HOST]),
    'uploads.fileSourcesConf': writeExportSource(`${folder}-exports`),
  });
  const args = buildNodeStartArguments({ folder, listen: HOST, more });
  const { url } = await spawnProgram('galaxy-node', args, { packageFolder }).ready;
  const { visitor, history } = await signUpTestUser(url, 'owner');
  const site = await startDownloadSite(HOST);
  const player = new ToolPlayer(visitor, { history, siteUrl: site.url, folder: realpathSync(folder) });
  const runs = new Map<string, ToolRun>();
  const remaining = cases.values();
  const playRemaining = async () => {
    for (const toolCase of remaining) runs.set(toolCase.text, await player.play(toolCase));
  };
  try {
    await Promise.all(Array.from({ length: CONCURRENT_CASES }, playRemaining));
  } finally {
    await site.close();
  }
  return runs;
}

/** Creates the writable file source `gxfiles://files`, and returns the path of its configuration. */
function writeExportSource(folder: string): string {
  const [root, file] = [join(folder, 'files'), join(folder, 'file_sources_conf.yml')];
  mkdirSync(join(root, 'out'), { recursive: true });
  writeFileSync(file, JSON.stringify([{ type: 'posix', id: 'files', label: 'Files', root, writable: true }]));
  return file;
}

class ToolPlayer {
  private readonly inputs: ToolInputs;

  constructor(
    private readonly client: GalaxyApiClient,
    private readonly options: { history: string; siteUrl: string; folder: string },
  ) {
    this.inputs = new ToolInputs(client, options.history);
  }

  async play(toolCase: ToolCase): Promise<ToolRun> {
    const path = toolCase.toolId === '__DATA_FETCH__' ? '/api/tools/fetch' : '/api/tools';
    const json = await this.buildRequest(toolCase);
    const response = await this.client.fetch(path, { method: 'POST', json, headers: { origin: this.client.base } });
    if (response.status !== 200) return { result: { status: response.status }, details: response.body.toString() };
    const submitted = response.json<Record<'jobs' | 'outputs' | 'output_collections', Output[]>>();
    const jobs = await Promise.all(submitted.jobs.map(({ id }) => this.waitForJob(id)));
    const datasets = submitted.outputs.filter((output) => output.history_content_type !== 'dataset_collection');
    const outputs = datasets.map(async ({ id, output_name = null }) => ({
      output_name,
      ...(await this.describeDataset(id)),
    }));
    const collections = submitted.output_collections.map(async ({ id, output_name = null }) => ({
      output_name,
      ...(await this.describeCollection(await this.client.api(`/api/dataset_collections/${id}`))),
    }));
    return {
      result: {
        status: response.status,
        states: jobs.map(({ state }) => state),
        outputs: await Promise.all(outputs),
        collections: await Promise.all(collections),
      },
      details: jobs.map(({ command_line, stderr }) => `command: ${command_line}\nstderr: ${stderr}`).join('\n'),
    };
  }

  private async buildRequest({ toolId, version, parameters }: ToolCase): Promise<object> {
    const inputs: Record<string, unknown> = {};
    const request: Record<string, unknown> = { tool_id: toolId, tool_version: version, inputs };
    for (const [name, text] of parameters)
      (REQUEST_FIELDS.includes(name) ? request : inputs)[name] = await this.parse(text);
    return { ...request, history_id: this.options.history };
  }

  private async parse(text: string): Promise<unknown> {
    if (/^[[{]/.test(text)) return JSON.parse(text);
    if (!text.startsWith('@')) return text.replace('$site', this.options.siteUrl);
    const values = await Promise.all(text.split(',').map((name) => this.inputs.get(name.slice(1))));
    return values.length === 1 ? values[0] : { values };
  }

  private waitForJob(id: string) {
    return eventually(`job ${id} has finished`, async () => {
      const job = await this.client.api<Record<'state' | 'command_line' | 'stderr', string>>(
        `/api/jobs/${id}?full=true`,
      );
      return !UNFINISHED_JOB_STATES.includes(job.state) && job;
    });
  }

  private async describeDataset(id: string): Promise<Record<string, JsonValue>> {
    const path = `/api/datasets/${id}`;
    const { state, extension, tags } = await this.client.api<{ state: string; extension: string; tags: string[] }>(
      path,
    );
    if (state === 'error') return { state, extension };
    const read = async (query: string) => {
      const { status, body } = await this.client.fetch(`${path}/display?${query}`);
      return status === 200 ? describeOutputBytes(body, this.options.folder) : status;
    };
    const listing = await this.client.fetch(`${path}/extra_files`);
    const entries = listing.status === 200 ? listing.json<{ class: string; path: string }[]>() : [];
    const files: Record<string, JsonValue> = {};
    for (const entry of entries.filter((one) => one.class === 'File')) {
      files[entry.path] = await read(`filename=${encodeURIComponent(entry.path)}`);
    }
    // A download of a dataset with extra files is an archive of them all.
    const bytes = await read(entries.length > 0 ? 'raw=true' : 'to_ext=data');
    return { state, extension, tags, bytes, ...(entries.length > 0 ? { files } : {}) };
  }

  private async describeCollection({ collection_type, elements }: Collection): Promise<Record<string, JsonValue>> {
    const described = elements.map(async ({ element_identifier, object }) => ({
      element_identifier,
      ...(await ('elements' in object ? this.describeCollection(object) : this.describeDataset(object.id))),
    }));
    return { collection_type, elements: await Promise.all(described) };
  }
}
