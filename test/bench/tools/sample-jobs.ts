/**
 * Builds a sample job for each loaded tool. Forms are filled with the tool's defaults, or else with generated datasets,
 * choices and tables.
 */
import { createDatatypes } from '../../../node/formats/datatypes/datatype-registry.js';
import type { PyValue } from '../../../node/toolbox/cheetah/values.js';
import type { LoadedTool } from '../../../node/toolbox/loaded.js';
import { renderJobCommand } from '../../../node/toolbox/rendering/command.js';
import type {
  ExpandedJobParameters,
  Tool,
  Toolbox,
  ToolInputCollection,
  ToolInputDataset,
  ToolParameter,
  ToolParameterDataLookup,
} from '../../../node/toolbox/tool.js';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';

const HISTORY = 'b'.repeat(16);
const WORK = '/data/jobs/1/work';
const INDEX_ROW = ['one', 'one', 'An index', '/data/indexes/one'];

export interface RenderedSampleJob {
  tool: LoadedTool;
  job: ExpandedJobParameters;
  context: ToolParameterDataLookup;
  names: ReadonlyMap<string, PyValue>;
  rendered: string;
  /** Runs the full job preparation: template variables, outputs, configuration files and command. */
  prepare(): void;
}

export interface RenderedSampleJobs {
  jobs: RenderedSampleJob[];
  failed: { tool: string; reason: string }[];
}

export function renderSampleJobs(toolbox: Toolbox, tools: readonly Tool[]): RenderedSampleJobs {
  const mix: RenderedSampleJobs = { jobs: [], failed: [] };
  for (const tool of tools) {
    try {
      mix.jobs.push(renderSampleJob(toolbox, tool as LoadedTool));
    } catch (error) {
      mix.failed.push({ tool: tool.id, reason: error instanceof Error ? error.message : String(error) });
    }
  }
  return mix;
}

function renderSampleJob(toolbox: Toolbox, tool: LoadedTool): RenderedSampleJob {
  const history = new History();
  const inputs = history.fill(tool.inputs);
  const { context } = history;
  const { jobs, errors } = toolbox.expand(tool, inputs, context);
  const [job] = jobs;
  if (!job) throw new Error(JSON.stringify(errors));
  const datatypes = createDatatypes();
  const deps = {
    context,
    accepts: (formats: readonly string[], extension: string) => datatypes.accepts(formats, extension),
    log: silentLogger,
  };
  const files = {
    inputPath: (dataset: string) => `/data/blobs/${dataset}`,
    outputPath: (output: string) => `${WORK}/outputs/${output}`,
    workFolder: WORK,
  };
  let names: ReadonlyMap<string, PyValue> = new Map();
  // Intercept `render` to capture the variables that `renderJobCommand` passes to the template.
  const listening = new Proxy(tool, {
    get: (target, key) => {
      const held: unknown = Reflect.get(target, key);
      if (key !== 'command' || !target.command) return held;
      const { template } = target.command;
      return {
        ...target.command,
        template: {
          render: (given: ReadonlyMap<string, PyValue>) => {
            names = new Map(given);
            return template.render(given);
          },
        },
      };
    },
  });
  const { commandLine = '' } = renderJobCommand(listening, job, deps, files);
  return {
    tool,
    job,
    context,
    names,
    rendered: commandLine,
    prepare: () => void renderJobCommand(tool, job, deps, files),
  };
}

/** A fake history that creates datasets on demand. */
class History {
  private readonly datasets = new Map<string, ToolInputDataset>();
  private readonly collections = new Map<string, ToolInputCollection>();

  get context(): ToolParameterDataLookup {
    const table = { columns: new Map(Object.entries({ value: 0, dbkey: 1, name: 2, path: 3 })), rows: [INDEX_ROW] };
    return {
      historyId: HISTORY,
      dataset: (id) => this.datasets.get(id),
      collection: (id) => this.collections.get(id),
      choices: () => [...this.datasets.values()],
      tables: { table: () => table } as unknown as NonNullable<ToolParameterDataLookup['tables']>,
      user: { id: 'c'.repeat(16), email: 'bench@example.org', name: 'bench' },
    };
  }

  /** Returns values for the parameters that have no usable default. */
  fill(parameters: readonly ToolParameter[]): JsonObject {
    const filled: JsonObject = {};
    for (const parameter of parameters) {
      const value = this.one(parameter);
      if (value !== undefined) filled[parameter.name] = value;
    }
    return filled;
  }

  private one(parameter: ToolParameter): JsonValue | undefined {
    const { type } = parameter;
    switch (type) {
      case 'data': {
        const id = this.dataset(parameter.formats?.[0] ?? 'txt');
        return { values: [{ src: 'hda', id }] };
      }
      case 'data_collection':
        return { values: [{ src: 'hdca', id: this.collection(parameter) }] };
      case 'text':
        return parameter.optional || (parameter.value ?? '') !== '' ? undefined : 'word';
      case 'integer':
      case 'float':
        return parameter.value === undefined ? Math.max(parameter.min ?? 1, 1) : undefined;
      case 'select':
        // Only a required multi-select needs a value: its first option, or the data table's row.
        return parameter.multiple && !parameter.optional ? [parameter.options?.[0]?.value ?? 'one'] : undefined;
      case 'data_column':
        return '1';
      case 'section':
        return this.fill(parameter.inputs ?? []);
      case 'repeat':
        return Array.from({ length: Math.max(1, parameter.min ?? 0) }, () => this.fill(parameter.inputs ?? []));
      case 'conditional': {
        const test = parameter.test;
        const { options = [] } = test ?? {};
        const chosen =
          test?.type === 'select' ? (options.find(({ selected }) => selected) ?? options[0])?.value : undefined;
        const held = chosen ?? (test?.type === 'boolean' ? String(test.value ?? false) : String(test?.value ?? ''));
        const inner = parameter.cases?.find(({ value }) => value === held)?.inputs ?? [];
        return { ...(test && chosen !== undefined ? { [test.name]: chosen } : {}), ...this.fill(inner) };
      }
      default:
        return undefined;
    }
  }

  private dataset(extension: string): string {
    const hid = this.datasets.size + this.collections.size + 1;
    const id = hid.toString(16).padStart(16, '0');
    this.datasets.set(id, {
      hid,
      record: {
        ...{
          id,
          applied: 0,
          writtenAt: 0,
          history: HISTORY,
          hid,
          uuid: '',
          createdAt: 0,
          name: `data ${hid}.${extension}`,
          extension,
        },
        ...{ purged: false, metadata: {}, deleted: false },
      },
      content: {
        ...{ state: 'ok', extension, files: [], size: 10, peek: '', blurb: '', info: '' },
        metadata: { dbkey: 'hg38', columns: 3, column_names: ['a', 'b', 'c'], column_types: ['str', 'int', 'int'] },
      },
    });
    return id;
  }

  private collection(parameter: ToolParameter): string {
    const type = (parameter.attributes.collection_type ?? 'list').split(',')[0] ?? 'list';
    const extension = parameter.formats?.[0] ?? 'txt';
    const build = (
      kinds: readonly string[],
    ): ToolInputCollection & { tree: NonNullable<ToolInputCollection['tree']> } => {
      const [kind, ...rest] = kinds;
      const identifiers = kind?.startsWith('paired') ? ['forward', 'reverse'] : ['one', 'two'];
      const tree: NonNullable<ToolInputCollection['tree']> = [];
      const elements: ToolInputCollection['elements'] = [];
      for (const identifier of identifiers) {
        if (rest.length > 0) {
          const inner = build(rest);
          tree.push({ identifier, id: inner.id, collectionType: inner.collectionType, elements: inner.tree });
          elements.push(...inner.elements);
        } else {
          const dataset = this.datasets.get(this.dataset(extension)) as ToolInputDataset;
          tree.push({ identifier, dataset });
          elements.push({ identifier, dataset });
        }
      }
      const hid = this.datasets.size + this.collections.size + 1;
      const collection = {
        id: hid.toString(16).padStart(16, 'c'),
        name: `list ${hid}`,
        hid,
        collectionType: kinds.join(':'),
        elements,
        tree,
      };
      this.collections.set(collection.id, collection);
      return collection;
    };
    return build(type.split(':')).id;
  }
}
