import { createUnsupportedCheetahError } from '../cheetah/errors.js';
import { callPyValue, defineBuiltin } from '../cheetah/functions.js';
import { str, TemplateError, type TemplateRenderOptions } from '../cheetah/template.js';
import { PyDict, PyObject, type PyValue } from '../cheetah/values.js';
import { getEffectiveExtension, getEffectiveMetadatum } from '../dataset-attributes.js';
import { toolErrors, translateTemplateErrors } from '../errors.js';
import type { LoadedTool } from '../loaded.js';
import { resolveParameterDatasets } from '../parameters/scope.js';
import type { ExpandedJobParameters, PlannedJobOutputDataset } from '../tool.js';
import { PYTHON_DUNDER_CLASS_ALIAS } from '../wrapper/code-xml.js';
import { buildTemplateVariables, type ToolTemplateVariableDeps } from './names.js';
import { TemplateInputDataset } from './template-values.js';

const STEPS_MAX = 100_000;

class HookObject extends PyObject {
  constructor(
    readonly typeName: string,
    private readonly members: Record<string, PyValue> = {},
    private readonly fallback?: (name: string) => PyValue | undefined,
  ) {
    super();
  }

  attribute(name: string): PyValue {
    const found = Object.hasOwn(this.members, name) ? this.members[name] : this.fallback?.(name);
    if (found === undefined) throw createUnsupportedCheetahError(`${this.typeName}.${name} in <code>`);
    return found;
  }

  override text(): string {
    throw createUnsupportedCheetahError(`${this.typeName} as text in <code>`);
  }
}

/** Runs the `validate_input` hooks and returns their error messages by parameter. */
export function runValidationHooks(
  tool: LoadedTool,
  job: ExpandedJobParameters,
  deps: ToolTemplateVariableDeps,
  effort: TemplateRenderOptions['effort'],
): Record<string, string> {
  const hooks = (tool.hooks ?? []).filter(({ event }) => event === 'validate_input');
  // Skip the `validate_input` hooks if any input dataset is unfinished or empty, because it lacks the metadata that
  // hooks check.
  const isKnown = ({ id, kind }: { id: string; kind: string }) =>
    kind !== 'dataset' || deps.context.dataset(id)?.content?.size;
  if (hooks.length === 0 || !Object.values(job.inputs).flat().every(isKnown)) return {};
  const errors = new PyDict();
  const definitions = new PyDict(
    tool.inputs.map(({ name, type }) => [
      name,
      new HookObject(type === 'data' ? 'DataToolParameter' : 'ToolParameter', { name, type }),
    ]),
  );
  const values = valuesOf(tool, job, deps);
  const positional = [new HookObject('trans', { app: application() }), errors, values, definitions];
  for (const { module, name } of hooks) {
    try {
      runWithoutMutation(tool, values, () =>
        module.call(name, { positional, named: new Map() }, { stepsMax: STEPS_MAX, effort }),
      );
    } catch (error) {
      if (!(error instanceof TemplateError)) throw error;
      // Skip a hook that needs unsupported Galaxy internals; validation does not affect the job's result.
      if (error.fault === 'unsupported' || error.pythonType === 'AttributeError') continue;
      throw toolErrors('template', { file: error.file, line: error.line, reason: error.reason });
    }
  }
  return Object.fromEntries(errors.keys().map((key) => [str(key), str(errors.get(key) ?? '').slice(0, 1000)]));
}

/**
 * Runs the `exec_` hooks, which may set the datatype and metadata of the planned outputs.
 * @throws `toolbox/template`
 */
export function runOutputHooks(
  tool: LoadedTool,
  job: ExpandedJobParameters,
  deps: ToolTemplateVariableDeps,
  outputs: PlannedJobOutputDataset[],
): void {
  for (const { event, module, name } of tool.hooks ?? []) {
    if (event === 'validate_input') continue;
    const values = valuesOf(tool, job, deps);
    const named = new Map<string, PyValue>([
      ['inp_data', new PyDict(Object.keys(job.inputs).map((path) => [path, values.get(path) ?? new HookObject(path)]))],
      ['out_data', new PyDict(outputs.map((output) => [output.name, outputObject(output)]))],
      ['param_dict', values],
      ['tool', new HookObject('tool', { id: tool.id, name: tool.name, version: tool.version })],
    ]);
    if (event === 'exec_after_process') for (const log of ['stdout', 'stderr']) named.set(log, new HookObject(log));
    const args = { positional: [application()], named };
    runWithoutMutation(tool, values, () =>
      translateTemplateErrors(false, () => module.call(name, args, { stepsMax: STEPS_MAX })),
    );
  }
}

/** Runs a hook and throws if it modified the parameters: Galaxy would apply that change, but this node cannot. */
function runWithoutMutation(tool: LoadedTool, values: PyDict, run: () => void): void {
  const leaves = (value: PyValue): PyValue[] =>
    value instanceof PyDict ? value.values().flatMap(leaves) : Array.isArray(value) ? value.flatMap(leaves) : [value];
  const before = leaves(values);
  run();
  const after = leaves(values);
  if (after.length === before.length && after.every((value, index) => value === before[index])) return;
  throw toolErrors('template', {
    file: tool.file,
    line: 1,
    reason: "its <code> changes the job's parameters, which is not supported",
  });
}

function valuesOf(tool: LoadedTool, job: ExpandedJobParameters, deps: ToolTemplateVariableDeps): PyDict {
  const names = buildTemplateVariables(tool, job, deps, { purpose: 'filter', inputPath: () => '' });
  return new PyDict(
    tool.inputs.map(({ name }) => {
      const value = names.get(name) ?? null;
      const [dataset] =
        value instanceof TemplateInputDataset ? resolveParameterDatasets(job.state[name], deps.context) : [];
      if (dataset === undefined) return [name, value];
      const extension = getEffectiveExtension(dataset);
      const datatype = Object.assign(new HookObject('datatype', { file_ext: extension }), {
        is: (type: string) => deps.accepts([type], extension),
      });
      const metadata = new HookObject('metadata', {}, (key) => {
        const one = getEffectiveMetadatum(dataset, key) ?? null;
        return Array.isArray(one) ? one.map(String) : typeof one === 'object' ? null : one;
      });
      return [
        name,
        new HookObject('dataset', { datatype, metadata }, (key) => (value as TemplateInputDataset).attribute(key)),
      ];
    }),
  );
}

function outputObject(output: PlannedJobOutputDataset): HookObject {
  const assign = (name: string, value: PyValue) => {
    // Store None as an empty string, which clears the metadata detected from the content.
    output.metadata = {
      ...output.metadata,
      [name]: typeof value === 'number' ? value : value === null ? '' : str(value),
    };
    return true;
  };
  const retype = defineBuiltin('change_datatype', 'ext', ([extension = null]) => {
    output.extension = str(extension);
    return null;
  });
  const members = { change_datatype: retype, metadata: Object.assign(new HookObject('metadata'), { assign }) };
  return new HookObject('dataset', members, (name) =>
    name === 'ext' || name === 'extension' ? output.extension : undefined,
  );
}

function application(): HookObject {
  const nothing = defineBuiltin('save', 'item?', () => null);
  const session = new HookObject('session', { add: nothing, flush: nothing, commit: nothing });
  const registry = new HookObject('datatypes_registry', {
    get_datatype_by_extension: defineBuiltin(
      'get_datatype_by_extension',
      'ext',
      ([extension = null]) =>
        new HookObject('datatype', {
          [PYTHON_DUNDER_CLASS_ALIAS]: defineBuiltin(str(extension), '', () => null, true),
        }),
    ),
    change_datatype: defineBuiltin('change_datatype', 'data ext', ([data = null, extension = null], meter) => {
      callPyValue(meter.attribute(data, 'change_datatype') ?? null, [extension], meter);
      return data;
    }),
  });
  return new HookObject('app', {
    datatypes_registry: registry,
    model: new HookObject('model', { context: session, session }),
  });
}
