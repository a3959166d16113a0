/** Decides which columns a `data_column` parameter offers, and which one it has by default. */
import { addLargeMetadata } from '../dataset-attributes.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { ToolInputDataset } from '../tool.js';
import { parseXmlBoolean } from '../wrapper/wrapper-xml.js';
import type { DynamicOptionsContext } from './dynamic-options.js';
import { resolveParameterDatasets } from './scope.js';

/** Returns the datasets of the parameter's `data_ref`. */
export function resolveColumnSources(
  { attributes }: LoadedToolParameter,
  { scope, context }: DynamicOptionsContext,
): ToolInputDataset[] {
  return resolveParameterDatasets(scope.find(attributes.data_ref ?? ''), context);
}

/** Returns the number of a dataset's columns, which is 0 if it is empty, unfinished or no table. */
export function countColumns({ content }: ToolInputDataset): number {
  const columns = content?.metadata.columns;
  return typeof columns === 'number' ? columns : 0;
}

/** Whether every dataset has finished and is empty, so that the choice of column cannot affect a result. */
export function hasOnlyEmptyData(datasets: readonly ToolInputDataset[]): boolean {
  return (
    datasets.length > 0 &&
    datasets.every(
      ({ content }) =>
        content?.size === 0 && !content.deferred && (content.state === 'ok' || content.state === 'empty'),
    )
  );
}

export function listSelectableColumns(dataset: ToolInputDataset, numerical: boolean): number[] {
  const all = Array.from({ length: countColumns(dataset) }, (_, index) => index + 1);
  const types = numerical && addLargeMetadata(dataset.content?.metadata, dataset.readLargeMetadata?.()).column_types;
  if (!Array.isArray(types) || types.length === 0) return all;
  return all.filter((number) => types[number - 1] === 'int' || types[number - 1] === 'float');
}

/** Lists the columns that all datasets have. A sample without any, such as an empty one, does not hide the others'. */
export function listCommonColumns(datasets: readonly ToolInputDataset[], numerical: boolean): number[] {
  const tables = datasets.filter((dataset) => countColumns(dataset) > 0);
  const [narrowest] = tables.toSorted((a, b) => countColumns(a) - countColumns(b));
  if (!numerical) return narrowest ? listSelectableColumns(narrowest, false) : [];
  let common: Set<number> | undefined;
  for (const table of tables) {
    const own = new Set(listSelectableColumns(table, true));
    if (own.size > 0) common = common?.intersection(own) ?? own;
  }
  return [...(common ?? [])];
}

/**
 * Returns the column of a required parameter for which neither the wrapper nor the request names one. As in Galaxy,
 * that is the first that its form would offer, and there is none for several columns or in a workflow.
 */
export function findDefaultColumn(parameter: LoadedToolParameter, source: DynamicOptionsContext): string | undefined {
  const datasets = resolveColumnSources(parameter, source);
  const isTrue = (name: string) => parseXmlBoolean(parameter.attributes[name], false);
  // Without the columns' types, a guess could run the tool on another column than Galaxy would.
  const lacksTypes = ({ readLargeMetadata: read }: ToolInputDataset) => read !== undefined && read() === undefined;
  if (isTrue('numerical') && datasets.some(lacksTypes)) return undefined;
  const hasForm = !parameter.multiple && !source.context?.isWorkflowStep;
  const [first] = hasForm ? listCommonColumns(datasets, isTrue('numerical')) : [];
  if (first !== undefined) return String(first);
  return isTrue('accept_default') || hasOnlyEmptyData(datasets) ? '1' : undefined;
}
