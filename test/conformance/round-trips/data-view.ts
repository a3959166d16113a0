/** Reads what a user sees of a history or an invocation, without ids and step numbers. */
import type { Server } from './server.js';
import { type GaFile, nameOutput, readLabel } from './workflow-view.js';

interface ApiDataset {
  id: string;
  hid: number;
  history_content_type: string;
  name: string;
  state: string;
  extension: string;
  genome_build: string | null;
  annotation: string | null;
  tags: string[];
  visible: boolean;
  deleted: boolean;
  creating_job: string | null;
  copied_from_history_dataset_association_id: string | null;
  sources: { source_uri: string }[];
}

interface ApiJob {
  tool_id: string;
  state: string;
  outputs: Record<string, { id: string }>;
  output_collections: object;
}

interface ApiCollection {
  id: string;
  name?: string;
  collection_type: string;
  column_definitions?: { name: string; type: string }[] | null;
  elements: { element_identifier: string; element_type: string; columns?: unknown; object: ApiCollection }[];
}

type Links = Record<string, { id: string }>;

interface ApiInvocation {
  state: string;
  workflow_id: string;
  inputs: Record<string, { id: string; src: string }>;
  input_step_parameters: Record<string, { parameter_value: unknown }>;
  outputs: Links;
  output_collections: Links;
  output_values: object;
  steps: {
    order_index: number;
    workflow_step_label: string | null;
    workflow_step_uuid: string;
    subworkflow_invocation_id: string | null;
    jobs: { tool_id: string; state: string }[];
    outputs: Links;
    output_collections: Links;
  }[];
}

const STATES_WITH_CONTENT = new Set(['ok', 'error']);

async function mapValues<T>(
  given: Record<string, T>,
  read: (value: T, key: string) => Promise<unknown>,
): Promise<Record<string, unknown>> {
  const entries: [string, unknown][] = [];
  for (const [key, value] of Object.entries(given)) entries.push([key, await read(value, key)]);
  return Object.fromEntries(entries);
}

/** Reads each item once, so it serves one view. */
export class DataReader {
  private readonly datasets = new Map<string, Promise<object>>();

  /** With `isContentOnly`, names and other labels are left out, because their defaults have the items' numbers. */
  constructor(
    private readonly server: Server,
    private readonly isContentOnly = false,
  ) {}

  async readHistory(id: string): Promise<object> {
    const { name, annotation } = await this.server.get<ApiDataset>(`histories/${id}`);
    const contents = await this.server.get<ApiDataset[]>(`histories/${id}/contents?v=dev&order=hid-asc`);
    const byHid = Object.fromEntries(contents.map((one) => [`${one.history_content_type} ${one.hid}`, one]));
    const items = await mapValues(byHid, (one) =>
      one.history_content_type === 'dataset' ? this.readDataset(one.id) : this.readCollection(one.id),
    );
    return { name: name.replace(/^(imported from archive: )+/, ''), annotation: annotation || undefined, items };
  }

  /** Reads an invocation with its inner ones. `file` is its workflow, whose annotations name the steps. */
  async readInvocation(id: string, given?: GaFile): Promise<object> {
    const run = await this.server.get<ApiInvocation>(`invocations/${id}?step_details=true`);
    const file =
      given ?? (await this.server.get<GaFile>(`workflows/${run.workflow_id}/download?style=ga&instance=true`));
    const byName = <T>(entries: [number | string, T][]) =>
      Object.fromEntries(entries.map(([index, value]) => [file.steps[index]?.annotation, value]));
    // A node's download may number the steps of a subworkflow as Galaxy will, unlike its run.
    const findIndex = (one: ApiInvocation['steps'][number]) =>
      Object.entries(file.steps).find(([, { uuid }]) => uuid === one.workflow_step_uuid)?.[0] ?? one.order_index;
    const steps = await mapValues<ApiInvocation['steps'][number]>(
      byName(run.steps.map((one) => [findIndex(one), one])),
      async (one) => {
        const step = file.steps[findIndex(one)];
        const inner = one.subworkflow_invocation_id;
        const outputs = Object.entries(await this.readLinks(one));
        return {
          label: readLabel(one.workflow_step_label),
          jobs: one.jobs.map(({ tool_id: tool, state }) => `${tool} ${state}`),
          outputs: Object.fromEntries(outputs.map(([name, output]) => [nameOutput(step, name), output])),
          inner: inner ? await this.readInvocation(inner, step?.subworkflow) : undefined,
        };
      },
    );
    const inputs = await mapValues<ApiInvocation['inputs'][string]>(byName(Object.entries(run.inputs)), (input) =>
      input.src === 'hda' ? this.readDataset(input.id) : this.readCollection(input.id),
    );
    const parameters = await mapValues(run.input_step_parameters, async (one) => one.parameter_value);
    // A run is `completed` some time after it was `scheduled`.
    const state = run.state === 'completed' ? 'scheduled' : run.state;
    return { state, ...(given === undefined && { inputs, parameters }), steps, ...(await this.readOutputs(run, file)) };
  }

  /** Reads only the marked outputs of an invocation. */
  async readResults(id: string): Promise<object> {
    const run = await this.server.get<ApiInvocation>(`invocations/${id}`);
    return this.readOutputs(run, await this.server.get(`workflows/${run.workflow_id}/download?style=ga&instance=true`));
  }

  private async readOutputs(run: ApiInvocation, { steps }: GaFile): Promise<object> {
    const labels = new Set(Object.values(steps).flatMap((step) => step.workflow_outputs.map(({ label }) => label)));
    const outputs = Object.entries(await this.readLinks(run));
    return {
      outputs: Object.fromEntries(
        outputs.map(([name, output]) => [labels.has(name) ? name : 'without a label', output]),
      ),
      values: Object.fromEntries(Object.entries(run.output_values).filter(([name]) => labels.has(name))),
    };
  }

  private async readLinks(owner: Pick<ApiInvocation, 'outputs' | 'output_collections'>): Promise<object> {
    return {
      ...(await mapValues(owner.outputs, ({ id }) => this.readDataset(id))),
      ...(await mapValues(owner.output_collections, ({ id }) => this.readCollection(id))),
    };
  }

  private async readCollection(id: string): Promise<object> {
    const found = await this.server.get<ApiCollection>(`dataset_collections/${id}?instance_type=history`);
    return { ...(!this.isContentOnly && { name: found.name }), ...(await this.readTree(found)) };
  }

  private async readTree({
    collection_type: type,
    column_definitions: columns,
    elements,
  }: ApiCollection): Promise<object> {
    const read: object[] = [];
    for (const { element_identifier: identifier, element_type: kind, columns: row, object } of elements) {
      const content = await (kind === 'hda' ? this.readDataset(object.id) : this.readTree(object));
      read.push({ identifier, row: row ?? undefined, ...content });
    }
    return { type, columns: columns?.map((one) => `${one.name}: ${one.type}`), elements: read };
  }

  /** A node's archive parts a copy from its original if either is deleted, so Galaxy does not find the copy's job. */
  private async isPartedCopy(dataset: ApiDataset, job: ApiJob): Promise<boolean> {
    const { id, deleted, copied_from_history_dataset_association_id: from } = dataset;
    // Only a node names the original of its own copy. Otherwise it is one of the job's outputs.
    const outputs = Object.values(job.outputs).map((one) => one.id);
    const isCopy = !outputs.includes(id) && Object.keys(job.output_collections).length === 0;
    const originals = from ? [from] : isCopy ? outputs : [];
    const isDeleted = async (original: string) =>
      deleted || (await this.server.get<ApiDataset>(`datasets/${original}`)).deleted;
    return (await Promise.all(originals.map(isDeleted))).includes(true);
  }

  private readDataset(id: string): Promise<object> {
    return this.datasets.getOrInsertComputed(id, async () => {
      const found = await this.server.get<ApiDataset>(`datasets/${id}`);
      const { name, state, extension, visible, deleted, tags, annotation, genome_build: build } = found;
      const hasContent = STATES_WITH_CONTENT.has(state) && !deleted;
      const bytes = hasContent ? await this.server.getBytes(`datasets/${id}/display?raw=true`) : undefined;
      const content = { state, extension, bytes: bytes?.toString('latin1') };
      if (this.isContentOnly) return content;
      const made = found.creating_job && (await this.server.get<ApiJob>(`jobs/${found.creating_job}`));
      const job = made && !(await this.isPartedCopy(found, made)) && made;
      return {
        ...{ ...content, name, visible, deleted, build: build ?? '?', annotation: annotation || undefined },
        // Galaxy stores some tags twice.
        tags: [...new Set(tags)].sort(),
        job: job ? `${job.tool_id} ${job.state}` : undefined,
        source: state === 'deferred' ? found.sources[0]?.source_uri : undefined,
      };
    });
  }
}
