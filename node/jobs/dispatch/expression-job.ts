/**
 * Runs the jobs of expression tools. Like collection operations, they need no process or slot, and datasets that they
 * pass through are not copied.
 */

import { getPrimaryFile } from '../../../protocol/account/entries.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import {
  createJsonValueContent,
  createSkippedOutputContent,
  JSON_VALUE_DATATYPE,
  storeText,
} from '../../data/datasets/value-content.js';
import type { LinkedDatasetFileReader } from '../../data/file-sources/linked-files.js';
import { readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import { getEffectiveExtension } from '../../toolbox/dataset-attributes.js';
import { toolErrors } from '../../toolbox/errors.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { stringifyLikePythonJsonDumps } from '../../toolbox/rendering/inputs-json.js';
import { resolveJobDatasets } from '../../toolbox/rendering/names.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { type CollectionOpResult, invalidCollectionOpError } from '../collection-ops/elements.js';
import {
  applyFinishedConversions,
  type DatatypeConversionDeps,
  findJobTool,
  getRequiredConversions,
} from '../submit/conversions.js';
import { createToolParameterDataLookup } from '../submit/tool-context.js';

export type ExpressionToolJobDeps = DatatypeConversionDeps & {
  toolbox: Pick<Toolbox, 'compute'>;
  blobs: Pick<BlobStore, 'path' | 'put'>;
  links: Pick<LinkedDatasetFileReader, 'path'>;
};

/**
 * Evaluates one job at a time for each account, so that a long list neither fills the sandbox's queue nor delays
 * others.
 */
export function createExpressionToolEvaluator(
  deps: ExpressionToolJobDeps,
): (view: AccountView, job: JobRecord) => Promise<CollectionOpResult> {
  const mutex = new KeyedMutex();
  return (view, job) => mutex.take(view.account, () => expressionResult(deps, view, job));
}

/**
 * Evaluates an expression tool's job.
 * @throws `toolbox/expression`, `toolbox/expression-failed`, `operations/impossible`
 */
async function expressionResult(
  deps: ExpressionToolJobDeps,
  view: AccountView,
  record: JobRecord,
): Promise<CollectionOpResult> {
  const { toolbox, blobs, links } = deps;
  const tool = findJobTool(deps, view, record);
  if (tool === undefined || toolbox.compute === undefined)
    throw invalidCollectionOpError(`${record.tool} is no longer installed`);
  const submitted = { state: record.params, inputs: record.inputs };
  const { job, context } = applyFinishedConversions(
    view,
    submitted,
    createToolParameterDataLookup(view, record.history, deps),
    getRequiredConversions(deps, view, record),
  );
  const values = await toolbox.compute(tool, job, context, async ({ content, record: { name } }, bytes) => {
    const file = getPrimaryFile(content);
    if (file === undefined) return '';
    const path = file.linked ? await links.path(file.linked, name) : blobs.path(file.id);
    return (await readLeadingFileBytes(path, bytes)).bytes.toString('utf8').replace(/\r\n?/g, '\n');
  });
  const datasets: Record<string, { dataset: DatasetRecord }> = {};
  for (const { name, valueType } of tool.outputs) {
    const output = view.get('dataset', record.outputs[name] ?? '');
    const value = values[name] ?? null;
    if (output === undefined) continue;
    if (valueType !== undefined || value === null) {
      const text = stringifyLikePythonJsonDumps(value);
      const blob = await storeText(blobs, text);
      // Treat an absent output dataset as skipped, so that it keeps its datatype and the "Filter null" tool removes it.
      const content = valueType === undefined ? createSkippedOutputContent(blob) : createJsonValueContent(blob, text);
      datasets[name] = { dataset: { ...output, extension: JSON_VALUE_DATATYPE, content } };
      continue;
    }
    const input = resolveJobDatasets(job, context).find((one) => isObject(value) && one.record.id === value.id);
    if (input === undefined) {
      throw toolErrors('expression-failed', {
        tool: tool.name,
        reason: `its output "${name}" is not one of its inputs`,
      });
    }
    datasets[name] = {
      dataset: { ...input.record, extension: getEffectiveExtension(input), name: output.name, tags: output.tags },
    };
  }
  return { datasets };
}
