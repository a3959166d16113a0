/** Evaluates an expression tool (`tool_type="expression"`) in the sandbox, with its parameters as `$job`. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { metadataOf } from '../../../protocol/account/records.js';
import { extensionOf, genomeBuildOf } from '../dataset-facts.js';
import { toolErrors } from '../errors.js';
import type { LoadedParameter, LoadedTool } from '../loaded.js';
import { isObject, parseJson } from '../parameters/data-reference.js';
import { datasetsIn } from '../parameters/scope.js';
import { mapState } from '../parameters/state-map.js';
import { typedValue } from '../rendering/inputs-json.js';
import type { ExpandedJob, ReadStart, ToolContext, ToolDataset } from '../tool.js';
import { type Isolate, LIMITS } from './evaluation.js';

const GLOBALS = 'var $job = inputs, $self = null, $outdir = null, $tmpdir = null, $runtime;';

/** The value of each output, by name. Errors: `toolbox/expression`, `toolbox/expression-failed`. */
export async function computeOutputs(
  isolate: Isolate,
  tool: LoadedTool,
  job: ExpandedJob,
  context: ToolContext,
  readStart: ReadStart,
): Promise<JsonObject> {
  if (tool.expression === undefined) throw toolErrors('foreign', { tool: tool.id });
  const { code, spot } = tool.expression;
  const failure = (reason: string) =>
    toolErrors('expression-failed', { tool: tool.name, reason: reason.replace(/\.$/, '') });
  // Datasets are read in a second pass, since the walk over the state cannot wait.
  const leaves: [LoadedParameter, JsonValue][] = [];
  mapState(tool.inputs, job.state, (parameter, held) => leaves.push([parameter, held]));
  const values: JsonValue[] = [];
  let size = 0;
  for (const [parameter, held] of leaves) {
    if (parameter.type === 'data_collection' || (parameter.type === 'data' && parameter.multiple)) {
      throw failure(`an expression takes single datasets, and "${parameter.name}" holds several`);
    }
    const [dataset] = parameter.type === 'data' ? datasetsIn(held, context) : [];
    if (dataset) values.push(await datasetObject(dataset, parameter, readStart));
    else if (held === null && parameter.optional && parameter.type === 'text') values.push(null);
    else values.push(typedValue(tool, parameter, held, context));
    size += JSON.stringify(values.at(-1)).length;
    if (size > LIMITS.inputBytes) throw failure(`its inputs exceed ${LIMITS.inputBytes} bytes`);
  }
  values.reverse();
  const evaluated = await isolate.evaluate({
    libraries: [GLOBALS],
    plain: JSON.stringify(mapState(tool.inputs, job.state, () => values.pop())),
    isMutable: true,
    marked: [],
    runtime: '{}',
    expressions: [
      code.trimStart().startsWith('{')
        ? { kind: 'body', code }
        : { kind: 'expression', code: code.trimEnd().replace(/;$/, '') },
    ],
  });
  if ('fault' in evaluated) {
    const { line, reason } = evaluated.fault;
    throw toolErrors('expression', { file: spot.file, line: spot.line + line, reason });
  }
  const [value] = evaluated.values;
  const result = value && !value.isText ? parseJson(value.plain) : undefined;
  if (!isObject(result)) throw failure('its expression did not return an object');
  if (result.__error_message !== undefined) throw failure(String(result.__error_message));
  return Object.fromEntries(tool.outputs.map(({ name, from = name }) => [name, valueAt(result, from)]));
}

/** The output of a skipped step is null, like a dataset that was not given. */
async function datasetObject(
  dataset: ToolDataset,
  { attributes }: LoadedParameter,
  readStart: ReadStart,
): Promise<JsonValue> {
  const { record, content } = dataset;
  const extension = extensionOf(dataset);
  if (extension === 'expression.json' && (await readStart(dataset, 5)).trim() === 'null') return null;
  const bytes = Math.min(Number(attributes.load_contents) || 0, LIMITS.inputBytes);
  return {
    file_ext: extension,
    file_size: content?.size ?? 0,
    name: record.name,
    metadata: { ...metadataOf(content, record), dbkey: genomeBuildOf(dataset) },
    src: { src: 'hda', id: record.id },
    ...(bytes > 0 ? { contents: await readStart(dataset, bytes) } : {}),
  };
}

/** `path` is written as in JavaScript: `a.b`, `a[0]` or `a['b']`. */
function valueAt(result: JsonObject, path: string): JsonValue {
  let value: JsonValue = result;
  for (const key of path.match(/[^.[\]'"]+/g) ?? []) {
    const isThere: boolean = typeof value === 'object' && value !== null && Object.hasOwn(value, key);
    value = isThere ? ((value as JsonObject)[key] ?? null) : null;
  }
  return value;
}
