/** Plays the steps of one analysis on one server, with the requests that the web client sends. */
import { GalaxyApiRequestError } from '../../../bin/node-commands/api-client.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { eventually } from '../../support/stand-alone.js';
import type { BrowserSession } from './browser-session.js';
import { BUNDLED_OUTPUT } from './bundled-tools.js';
import { type ApiItem, type HistoryItem, HistoryReader, type HistoryView, toHistoryItem } from './history-view.js';
import { buildChainWorkflow, buildUploadTarget, type FormField, readFormValues } from './request-bodies.js';
import type { AnalysisStep, CollectedElement, DataChoice, ItemReference, ToolInputs } from './steps.js';

export interface StepResult extends HistoryView {
  /** The server's response, if it has rejected the step. */
  rejection?: string;
}

type Step<Action> = Extract<AnalysisStep, { action: Action }>;
type MadeItems = Record<string, HistoryItem>;
type Outputs = { id: string; output_name: string }[];

const ACTIVE_STATES = new Set(['new', 'upload', 'waiting', 'queued', 'running', 'ready', 'setting_metadata']);
/** Galaxy spends more on frequent polls than on the jobs. */
const POLL_MS = 200;
const SETTLE_MS = 180_000;

/** A step names an item that this history lacks, as happens while an analysis is shrunk. */
export class MissingItemError extends Error {}

export class AnalysisPlayer {
  private readonly reader: HistoryReader;
  private items = new Map<string, HistoryItem>();

  private constructor(
    private readonly session: BrowserSession,
    private history: string,
  ) {
    this.reader = new HistoryReader(session);
  }

  static async begin(session: BrowserSession): Promise<AnalysisPlayer> {
    const { id } = await session.post<{ id: string }>('/api/histories', { name: 'Analysis' });
    return new AnalysisPlayer(session, id);
  }

  async play(step: AnalysisStep): Promise<StepResult> {
    let rejection: string | undefined;
    try {
      const made = (await this.send(step)) ?? {};
      for (const [output, item] of Object.entries(made)) this.items.set(`${step.id}.${output}`, item);
    } catch (error) {
      if (!(error instanceof GalaxyApiRequestError)) throw error;
      rejection = error.message;
    }
    return { ...(await this.reader.read(await this.settle(), this.items)), ...(rejection && { rejection }) };
  }

  private get contents(): string {
    return `/api/histories/${this.history}/contents`;
  }

  private send(step: AnalysisStep): Promise<MadeItems | undefined> {
    switch (step.action) {
      case 'upload':
        return this.upload(step);
      case 'edit':
        return this.change(step.target, 'PUT', step.change);
      case 'delete':
        return this.change(step.target, 'DELETE', { recursive: step.isRecursive });
      case 'collect':
        return this.collect(step);
      case 'tool':
        return this.runTool(step.tool, {}, step.inputs);
      case 'rerun':
        return this.rerun(step);
      case 'copy':
        return this.copy(step);
      case 'workflow':
        return this.runChain(step);
      case 'extract':
        return this.extract(step);
      case 'copy-history':
        return this.copyHistory();
      case 'export-import':
        return this.exportAndImport();
    }
  }

  private async upload({ file, type }: Step<'upload'>): Promise<MadeItems> {
    const request = { history_id: this.history, targets: [buildUploadTarget(file, type)] };
    await this.session.post('/api/tools/fetch', request);
    const made = (await this.settle()).findLast(({ visible }) => visible);
    return made ? { out: toHistoryItem(made) } : {};
  }

  async change(target: ItemReference, method: string, json: object): Promise<undefined> {
    const { src, id } = await this.resolve(target);
    const path = `${this.contents}/${src === 'hda' ? 'datasets' : 'dataset_collections'}/${id}`;
    // Galaxy answers a deletion without a body.
    const response = await this.session.fetch(path, { method, json });
    if (response.status >= 400) throw new GalaxyApiRequestError(response, `${method} ${path}`);
  }

  private async collect({ name, type, elements, hides }: Step<'collect'>): Promise<MadeItems> {
    const describe = async (one: CollectedElement): Promise<object> =>
      'from' in one
        ? { name: one.name, ...(await this.resolve(one.from)) }
        : {
            name: one.name,
            src: 'new_collection',
            collection_type: type.slice(type.indexOf(':') + 1),
            element_identifiers: await Promise.all(one.elements.map(describe)),
          };
    const { id } = await this.session.post<ApiItem>(this.contents, {
      type: 'dataset_collection',
      name,
      collection_type: type,
      element_identifiers: await Promise.all(elements.map(describe)),
      copy_elements: true,
      hide_source_items: hides,
    });
    return { out: { id, src: 'hdca' } };
  }

  private async runTool(tool: string, form: object, inputs: ToolInputs): Promise<MadeItems> {
    const values: Record<string, unknown> = { ...form };
    for (const [name, value] of Object.entries(inputs)) {
      const isData = Array.isArray(value) || (typeof value === 'object' && 'item' in value);
      values[name] = isData ? await this.chooseData([value].flat()) : value;
    }
    const made = await this.session.post<Record<'outputs' | 'output_collections' | 'implicit_collections', Outputs>>(
      '/api/tools',
      { history_id: this.history, tool_id: tool, inputs: values },
    );
    const name = (outputs: Outputs, src: HistoryItem['src']) =>
      outputs.map(({ id, output_name: output }) => [output, { id, src }] as const);
    if (made.implicit_collections.length > 0) return Object.fromEntries(name(made.implicit_collections, 'hdca'));
    // The datasets of an output collection are listed too, under names such as `out|__part__|forward`.
    const datasets = made.outputs.filter(({ output_name: output }) => !output.includes('|'));
    const collections = name(made.output_collections, 'hdca');
    return Object.fromEntries(collections.length > 0 ? collections : name(datasets, 'hda'));
  }

  private async chooseData(choices: DataChoice[]): Promise<object> {
    const values = choices.map(async ({ each, ...reference }) => ({
      ...(await this.resolve(reference)),
      map_over_type: each === undefined || each === 'dataset' ? null : each,
    }));
    return { batch: choices.some(({ each }) => each), product: false, values: await Promise.all(values) };
  }

  private async rerun({ target, change = {}, replaces }: Step<'rerun'>): Promise<MadeItems> {
    const job = await this.findJob(target);
    const form = await this.session.get<{ id: string; inputs: FormField[] }>(`/api/jobs/${job}/build_for_rerun`);
    const values = { ...readFormValues(form.inputs), ...(replaces && { rerun_remap_job_id: job }) };
    const made = await this.runTool(form.id, values, change);
    // The new outputs take the place of the failed ones.
    return replaces ? {} : made;
  }

  private async copy({ target, copiesElements }: Step<'copy'>): Promise<MadeItems> {
    const { src, id } = await this.resolve(target);
    const type = src === 'hda' ? { type: 'dataset' } : { type: 'dataset_collection', copy_elements: copiesElements };
    const made = await this.session.post<ApiItem>(this.contents, { ...type, source: src, content: id });
    return { out: { id: made.id, src } };
  }

  private async runChain({ input, links }: Step<'workflow'>): Promise<MadeItems> {
    const source = await this.resolve(input);
    const type = source.src === 'hdca' ? (await this.reader.getCollection(source.id)).collection_type : undefined;
    const { id } = await this.session.post<{ id: string }>('/api/workflows', {
      workflow: buildChainWorkflow(type, links),
    });
    return this.invoke(id, source);
  }

  private async extract({ source, target, input }: Step<'extract'>): Promise<MadeItems> {
    const { id, src } = await this.resolve(source);
    const listed = await this.reader.listContents(this.history);
    const hids = listed.filter((one) => one.id === id && toHistoryItem(one).src === src).map(({ hid }) => hid);
    const workflow = await this.session.post<{ id: string }>('/api/workflows', {
      from_history_id: this.history,
      workflow_name: 'Extracted',
      job_ids: [await this.findJob(target)],
      dataset_ids: src === 'hda' ? hids : [],
      dataset_collection_ids: src === 'hda' ? [] : hids,
    });
    return this.invoke(workflow.id, await this.resolve(input));
  }

  private async invoke(workflow: string, input: HistoryItem): Promise<MadeItems> {
    type InvocationStep = Record<'outputs' | 'output_collections', Record<string, { id: string }>> & {
      order_index: number;
    };
    const { id } = await this.session.post<{ id: string }>(`/api/workflows/${workflow}/invocations`, {
      history_id: this.history,
      inputs: { 0: input },
      inputs_by: 'step_index',
      allow_tool_state_corrections: true,
    });
    const getInvocation = async () => {
      const found = await this.session.get<{ state: string; steps: InvocationStep[] }>(
        `/api/invocations/${id}?step_details=true`,
      );
      return !ACTIVE_STATES.has(found.state) && found;
    };
    const made: MadeItems = {};
    for (const step of (await eventually('the workflow is scheduled', getInvocation, SETTLE_MS)).steps) {
      if (step.order_index === 0) continue;
      const src = Object.keys(step.output_collections).length > 0 ? 'hdca' : 'hda';
      for (const [name, output] of Object.entries(src === 'hda' ? step.outputs : step.output_collections))
        made[`${name.replace(BUNDLED_OUTPUT, 'out')}${step.order_index}`] = { id: output.id, src };
    }
    return made;
  }

  private async copyHistory(): Promise<undefined> {
    const request = { history_id: this.history, name: 'Copy', all_datasets: true };
    await this.moveTo((await this.session.post<{ id: string }>('/api/histories', request)).id);
  }

  private async exportAndImport(): Promise<undefined> {
    const exports = `/api/histories/${this.history}/exports`;
    const json = { include_hidden: true, include_deleted: true };
    const getUrl = async () =>
      (await this.session.api<{ download_url?: string }>(exports, { method: 'PUT', json })).download_url;
    const url = await eventually('the export has an address', getUrl, SETTLE_MS);
    const getArchive = async () => {
      const { status, body } = await this.session.fetch(url);
      return status === 200 && body;
    };
    const archive = await eventually('the export is ready', getArchive, SETTLE_MS);
    const listHistories = () => this.session.get<{ id: string }[]>('/api/histories');
    const known = new Set((await listHistories()).map(({ id }) => id));
    const form = new FormData();
    form.set('archive_source', '');
    form.set('archive_file', new Blob([new Uint8Array(archive)]), 'history.tar.gz');
    const encoded = new Response(form);
    await this.session.api('/api/histories', {
      method: 'POST',
      headers: { 'content-type': encoded.headers.get('content-type') ?? '' },
      body: Buffer.from(await encoded.arrayBuffer()),
    });
    const findImport = async () => {
      const jobs = await this.session.get<{ state: string }[]>('/api/jobs?tool_id=__IMPORT_HISTORY__');
      if (jobs.some(({ state }) => ACTIVE_STATES.has(state))) return undefined;
      return (await listHistories()).find(({ id }) => !known.has(id));
    };
    await this.moveTo((await eventually('the import has finished', findImport, SETTLE_MS)).id);
  }

  /** Gives the items' names to those with the same numbers in another history. */
  private async moveTo(history: string): Promise<void> {
    const [before, after] = [await this.reader.listContents(this.history), await this.reader.listContents(history)];
    const moved = Array.from(this.items).flatMap(([name, { id, src }]) => {
      const original = before.find((one) => one.id === id && toHistoryItem(one).src === src);
      const copy = after.find((one) => one.hid === original?.hid && toHistoryItem(one).src === src);
      return copy ? [[name, toHistoryItem(copy)] as const] : [];
    });
    this.items = new Map(moved);
    this.history = history;
  }

  private async findJob(dataset: ItemReference): Promise<string> {
    return (await this.session.dataset((await this.resolve(dataset)).id)).creating_job;
  }

  private async resolve({ item, path = [] }: ItemReference): Promise<HistoryItem> {
    const root = this.items.get(item);
    if (root === undefined) throw new MissingItemError(item);
    if (path.length === 0) return root;
    let current = await this.reader.getCollection(root.id);
    for (const identifier of path) {
      const element = current.elements.find((one) => one.element_identifier === identifier);
      if (element === undefined) throw new MissingItemError(`${item}/${path.join('/')}`);
      current = element.object;
    }
    return { id: current.id, src: 'hda' };
  }

  /** Waits until all jobs have ended or paused, and returns the history's items. */
  private settle(): Promise<ApiItem[]> {
    const listIfSettled = async () => {
      await sleep(systemClock, POLL_MS);
      const jobs = await this.session.get<{ state: string }[]>(`/api/jobs?history_id=${this.history}`);
      if (jobs.some(({ state }) => ACTIVE_STATES.has(state))) return false;
      const contents = await this.reader.listContents(this.history);
      // Galaxy leaves some outputs of a failed job new for ever.
      return (
        !contents.some(({ state, deleted }) => !deleted && state !== 'new' && ACTIVE_STATES.has(state)) && contents
      );
    };
    return eventually('all jobs have ended or paused', listIfSettled, SETTLE_MS);
  }
}
