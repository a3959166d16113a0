/** One user's requests to a Galaxy server or a node. They are the same for both. */

import { GalaxyApiClient, GalaxyApiRequestError } from '../../../bin/node-commands/api-client.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';

export type WorkflowFormat = 'ga' | 'format2';
export type ArchiveFormat = 'tar.gz' | 'rocrate.zip';
export interface ArchiveRequest {
  store_content_uri: string;
  model_store_format: ArchiveFormat;
}
export interface DataReference {
  src: 'hda' | 'hdca';
  id: string;
}

/** Only catches a hang. */
const WAIT_MS = 600_000;
/** Galaxy spends more on frequent polls than on the jobs. */
const POLL_MS = 400;
const ACTIVE_STATES = new Set(['new', 'upload', 'waiting', 'queued', 'running', 'ready', 'setting_metadata']);

/** Polls until the check gives a value. Unlike `eventually`, it fails at the first error. */
export async function waitFor<T>(what: string, check: () => Promise<T | false | undefined>): Promise<T> {
  for (const end = performance.now() + WAIT_MS; performance.now() < end; await sleep(systemClock, POLL_MS)) {
    const found = await check();
    if (found) return found;
  }
  throw new Error(`timed out waiting until ${what}`);
}

export class Server extends GalaxyApiClient {
  /** Histories are imported one at a time, because `importInJob` takes any new history for its own. */
  private readonly imports = new KeyedMutex();

  constructor(
    readonly name: string,
    url: string,
    key: string,
  ) {
    super(url, { timeoutMs: WAIT_MS });
    this.apiKey = key;
  }

  get<T>(path: string): Promise<T> {
    return this.api<T>(`/api/${path}`);
  }

  post<T = { id: string }>(path: string, json: object, method = 'POST'): Promise<T> {
    return this.api<T>(`/api/${path}`, { method, json });
  }

  async getBytes(path: string): Promise<Buffer> {
    const response = await this.fetch(`/api/${path}`);
    if (response.status !== 200) throw new GalaxyApiRequestError(response, `GET ${path}`);
    return response.body;
  }

  async createHistory(name = 'Round trip'): Promise<string> {
    return (await this.post('histories', { name })).id;
  }

  /** Uploads a target of the fetch API, and returns the item that it has created. */
  async upload(history: string, target: object): Promise<DataReference> {
    type Created = Record<'outputs' | 'output_collections', { id: string }[]>;
    const created = await this.post<Created>('tools/fetch', { history_id: history, targets: [target] });
    const [collection] = created.output_collections;
    return collection ? { src: 'hdca', id: collection.id } : { src: 'hda', id: created.outputs[0]?.id ?? '' };
  }

  async waitForJobs(history: string): Promise<void> {
    await waitFor(`the jobs at ${this.name} have ended`, async () =>
      (await this.get<{ state: string }[]>(`jobs?history_id=${history}`)).every(
        ({ state }) => !ACTIVE_STATES.has(state),
      ),
    );
  }

  async invoke(workflow: string, history: string, inputs: object): Promise<string> {
    const { id } = await this.post(`workflows/${workflow}/invocations`, {
      history_id: history,
      inputs,
      inputs_by: 'name',
    });
    const { state, messages } = await waitFor(`${this.name} has scheduled the workflow`, async () => {
      const found = await this.get<{ state: string; messages: unknown }>(`invocations/${id}`);
      return !ACTIVE_STATES.has(found.state) && found;
    });
    if (state !== 'scheduled' && state !== 'completed')
      throw new Error(`the run at ${this.name} is ${state}: ${JSON.stringify(messages)}`);
    await this.waitForJobs(history);
    return id;
  }

  /** Returns a workflow's file, in the form in which `importWorkflow` takes it. */
  async exportWorkflow(id: string, format: WorkflowFormat): Promise<object> {
    if (format === 'ga') return this.get(`workflows/${id}/download?style=ga`);
    const { yaml_content } = await this.get<{ yaml_content: string }>(
      `workflows/${id}/download?style=format2_wrapped_yaml`,
    );
    return { yaml_content };
  }

  async importWorkflow(workflow: object): Promise<string> {
    return (await this.post('workflows', { workflow })).id;
  }

  /** Exports a history or an invocation, and returns the fields of the request that imports it. */
  async exportArchive(path: string, format: ArchiveFormat): Promise<ArchiveRequest> {
    const request = { model_store_format: format, include_files: true, include_hidden: true, include_deleted: true };
    const prepared = await this.post<{ storage_request_id: string }>(`${path}/prepare_store_download`, request);
    const download = `short_term_storage/${prepared.storage_request_id}`;
    await waitFor(`${this.name} has written the archive`, () => this.get<boolean>(`${download}/ready`));
    const archive = await this.getBytes(download);
    return { store_content_uri: `base64://${archive.toString('base64')}`, model_store_format: format };
  }

  /** Imports a `tar.gz` archive in a job, as the web client and BioBlend do, and any other within the request. */
  async importHistory(archive: ArchiveRequest): Promise<string> {
    const isJob = archive.model_store_format === 'tar.gz';
    const { id } = await this.imports.take('history', () =>
      isJob ? this.importInJob(archive) : this.post('histories/from_store', archive),
    );
    await this.waitForJobs(id);
    return id;
  }

  /** At Galaxy, the job does not name the history that it creates, so this looks for a new one. */
  private async importInJob({ store_content_uri: uri }: ArchiveRequest): Promise<{ id: string }> {
    const listImported = async () =>
      (await this.get<{ id: string; name: string }[]>('histories')).filter(({ name }) => name.startsWith('imported'));
    const known = new Set((await listImported()).map(({ id }) => id));
    const form = new FormData();
    form.set('archive_source', '');
    form.set('archive_file', new Blob([Buffer.from(uri.slice('base64://'.length), 'base64')]), 'history.tar.gz');
    const sent = new Response(form);
    const headers = { 'content-type': sent.headers.get('content-type') ?? '' };
    const body = Buffer.from(await sent.arrayBuffer());
    const { id } = await this.api<{ id: string }>('/api/histories', { method: 'POST', headers, body });
    const { state, stderr } = await waitFor(`${this.name} has imported the history`, async () => {
      const job = await this.get<{ state: string; stderr: string }>(`jobs/${id}?full=true`);
      return !ACTIVE_STATES.has(job.state) && job;
    });
    const created = (await listImported()).find((history) => !known.has(history.id));
    if (state !== 'ok' || created === undefined) throw new Error(`the import ended as ${state}: ${stderr}`);
    return created;
  }

  /** Returns the outermost of the imported invocations. */
  async importInvocation(archive: object): Promise<string> {
    const history = await this.createHistory();
    const [first] = await this.post<{ id: string }[]>('invocations/from_store', { ...archive, history_id: history });
    await this.waitForJobs(history);
    return first?.id ?? '';
  }
}
