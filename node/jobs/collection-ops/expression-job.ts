/**
 * Runs the jobs of expression tools. Like collection operations, they need no process or slot, and datasets that they
 * pass through are not copied.
 */

import { mainFile } from '../../../protocol/account/entries.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { Turns } from '../../../protocol/runtime/waiting/turns.js';
import { nullContent, storeText, VALUE_TYPE, valueContent } from '../../data/datasets/value-content.js';
import type { LinkedFiles } from '../../data/file-sources/linked-files.js';
import { readPrefix } from '../../formats/datatypes/prefix.js';
import { extensionOf } from '../../toolbox/dataset-facts.js';
import { toolErrors } from '../../toolbox/errors.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { pythonJson } from '../../toolbox/rendering/inputs-json.js';
import { datasetsOf } from '../../toolbox/rendering/names.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { asConverted, type ConversionDeps, conversionsFor, toolOf } from '../submit/conversions.js';
import { toolContext } from '../submit/tool-context.js';
import { impossible, type Made } from './elements.js';

export type ExpressionDeps = ConversionDeps & {
  toolbox: Pick<Toolbox, 'compute'>;
  blobs: Pick<BlobStore, 'path' | 'put'>;
  links: Pick<LinkedFiles, 'path'>;
};

/** Evaluates one job at a time for each account, so that a long list neither fills the sandbox's queue nor delays others. */
export function expressionEvaluator(deps: ExpressionDeps): (view: AccountView, job: JobRecord) => Promise<Made> {
  const mutex = new Turns();
  return (view, job) => mutex.take(view.account, () => expressionResult(deps, view, job));
}

/**
 * Evaluates an expression tool's job.
 * @throws `toolbox/expression`, `toolbox/expression-failed`, `operations/impossible`
 */
async function expressionResult(deps: ExpressionDeps, view: AccountView, record: JobRecord): Promise<Made> {
  const { toolbox, blobs, links } = deps;
  const tool = toolOf(deps, view, record);
  if (tool === undefined || toolbox.compute === undefined) throw impossible(`${record.tool} is no longer installed`);
  const submitted = { state: record.params, inputs: record.inputs };
  const { job, context } = asConverted(
    view,
    submitted,
    toolContext(view, record.history, deps),
    conversionsFor(deps, view, record),
  );
  const values = await toolbox.compute(tool, job, context, async ({ content, record: { name } }, bytes) => {
    const file = mainFile(content);
    if (file === undefined) return '';
    const path = file.linked ? await links.path(file.linked, name) : blobs.path(file.id);
    return (await readPrefix(path, bytes)).bytes.toString('utf8').replace(/\r\n?/g, '\n');
  });
  const datasets: Record<string, { dataset: DatasetRecord }> = {};
  for (const { name, valueType } of tool.outputs) {
    const output = view.get('dataset', record.outputs[name] ?? '');
    const value = values[name] ?? null;
    if (output === undefined) continue;
    if (valueType !== undefined || value === null) {
      const text = pythonJson(value);
      const blob = await storeText(blobs, text);
      // An absent dataset counts as skipped, so that it keeps its datatype and "Filter null" removes it.
      const content = valueType === undefined ? nullContent(blob) : valueContent(blob, text);
      datasets[name] = { dataset: { ...output, extension: VALUE_TYPE, content } };
      continue;
    }
    const input = datasetsOf(job, context).find((one) => isObject(value) && one.record.id === value.id);
    if (input === undefined) {
      throw toolErrors('expression-failed', {
        tool: tool.name,
        reason: `its output "${name}" is not one of its inputs`,
      });
    }
    datasets[name] = {
      dataset: { ...input.record, extension: extensionOf(input), name: output.name, tags: output.tags },
    };
  }
  return { datasets };
}
