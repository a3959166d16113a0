/** Evaluates an expression tool (`tool_type="expression"`) in the sandbox, with its parameters as `$job`. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { getMergedMetadata } from '../../../protocol/account/records.js';
import { getMetadataFields } from '../../formats/datatypes/metadata-names.js';
import { getEffectiveExtension, getEffectiveGenomeBuild, getEffectiveMetadatum } from '../dataset-attributes.js';
import { toolErrors } from '../errors.js';
import type { LoadedTool, LoadedToolParameter } from '../loaded.js';
import { isObject, tryParseToolParameterJson } from '../parameters/data-reference.js';
import { resolveParameterDatasets } from '../parameters/scope.js';
import { transformToolStateValues } from '../parameters/state-map.js';
import { toTypedParameterValue } from '../rendering/inputs-json.js';
import type { DatasetHeadReader, ExpandedJobParameters, ToolInputDataset, ToolParameterDataLookup } from '../tool.js';
import { type JavaScriptIsolate, JS_ISOLATE_LIMITS } from './evaluation.js';

const GLOBALS = 'var $job = inputs, $self = null, $outdir = null, $tmpdir = null, $runtime;';

/**
 * Evaluates an expression tool and returns its output values by name.
 * @throws `toolbox/expression`, `toolbox/expression-failed`
 */
export async function evaluateExpressionTool(
  isolate: JavaScriptIsolate,
  tool: LoadedTool,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
  readStart: DatasetHeadReader,
): Promise<JsonObject> {
  if (tool.expression === undefined) throw toolErrors('foreign', { tool: tool.id });
  const { code, spot } = tool.expression;
  const failure = (reason: string) =>
    toolErrors('expression-failed', { tool: tool.name, reason: reason.replace(/\.$/, '') });
  // Collect the parameters first and read datasets afterwards, because `transformToolStateValues` is synchronous.
  const leaves: [LoadedToolParameter, JsonValue][] = [];
  transformToolStateValues(tool.inputs, job.state, (parameter, stored) => leaves.push([parameter, stored]));
  const values: JsonValue[] = [];
  let size = 0;
  for (const [parameter, stored] of leaves) {
    if (parameter.type === 'data_collection' || (parameter.type === 'data' && parameter.multiple)) {
      throw failure(`expression tools only accept single datasets, but "${parameter.name}" takes several`);
    }
    const [dataset] = parameter.type === 'data' ? resolveParameterDatasets(stored, context) : [];
    if (dataset) values.push(await datasetObject(dataset, parameter, code, readStart));
    else if (stored === null && parameter.optional && parameter.type === 'text') values.push(null);
    else values.push(toTypedParameterValue(tool, parameter, stored, context));
    size += JSON.stringify(values.at(-1)).length;
    if (size > JS_ISOLATE_LIMITS.inputBytes) throw failure(`its inputs exceed ${JS_ISOLATE_LIMITS.inputBytes} bytes`);
  }
  values.reverse();
  const evaluated = await isolate.evaluate({
    libraries: [GLOBALS],
    plain: JSON.stringify(transformToolStateValues(tool.inputs, job.state, () => values.pop())),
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
  const result = value && !value.isText ? tryParseToolParameterJson(value.plain) : undefined;
  if (!isObject(result)) throw failure('its expression did not return an object');
  if (result.__error_message !== undefined) throw failure(String(result.__error_message));
  return Object.fromEntries(tool.outputs.map(({ name, from = name }) => [name, valueAt(result, from)]));
}

/** Builds the JavaScript object for a dataset. The output of a skipped step becomes null, like an unset input. */
async function datasetObject(
  dataset: ToolInputDataset,
  { attributes }: LoadedToolParameter,
  code: string,
  readStart: DatasetHeadReader,
): Promise<JsonValue> {
  const { record, content } = dataset;
  const extension = getEffectiveExtension(dataset);
  if (extension === 'expression.json' && (await readStart(dataset, 5)).trim() === 'null') return null;
  const bytes = Math.min(Number(attributes.load_contents) || 0, JS_ISOLATE_LIMITS.inputBytes);
  return {
    file_ext: extension,
    file_size: content?.size ?? 0,
    name: record.name,
    metadata: {
      ...getMergedMetadata(content, record),
      ...readNamedFields(dataset, code),
      dbkey: getEffectiveGenomeBuild(dataset),
    },
    src: { src: 'hda', id: record.id },
    ...(bytes > 0 ? { contents: await readStart(dataset, bytes) } : {}),
  };
}

/** Reads the fields that the code names in full. The other large values would only fill the isolate's input. */
function readNamedFields(dataset: ToolInputDataset, code: string): JsonObject {
  const words = new Set(code.includes('metadata') ? code.match(/\w+/g) : []);
  const named = Object.keys(getMetadataFields(getEffectiveExtension(dataset))).filter((name) => words.has(name));
  return Object.fromEntries(
    named.flatMap((name) => {
      const value = getEffectiveMetadatum({ ...dataset, isReadForRun: true }, name);
      return value === undefined ? [] : [[name, value]];
    }),
  );
}

/** Returns the value at a JavaScript-style path (`a.b`, `a[0]`, `a['b']`), or null if it does not exist. */
function valueAt(result: JsonObject, path: string): JsonValue {
  let value: JsonValue = result;
  for (const key of path.match(/[^.[\]'"]+/g) ?? []) {
    const exists: boolean = typeof value === 'object' && value !== null && Object.hasOwn(value, key);
    value = exists ? ((value as JsonObject)[key] ?? null) : null;
  }
  return value;
}
