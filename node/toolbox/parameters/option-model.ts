/** Builds the form models of select-like parameters: lists of `[label, value, selected]`, or option trees. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { listKnownGenomeBuilds } from '../data-tables/known-builds.js';
import { addLargeMetadata } from '../dataset-attributes.js';
import type { LoadedToolParameter } from '../loaded.js';
import type { DrillDownOptionNode, ToolInputDataset, ToolSelectOption } from '../tool.js';
import { parseXmlBoolean } from '../wrapper/wrapper-xml.js';
import { countColumns, hasOnlyEmptyData, listCommonColumns, resolveColumnSources } from './column-choices.js';
import { type DynamicOptionsContext, getSelectChoices } from './dynamic-options.js';
import { OPTION_ROWS_MAX } from './option-filters.js';
import { listGroupTagOptions } from './parameter-value.js';

export function buildSelectBaseModel(parameter: LoadedToolParameter): JsonObject {
  return {
    multiple: parameter.multiple ?? false,
    display: parameter.attributes.display ?? null,
    textable: false,
  };
}

/** Builds a select's form model with the current value marked. `missing` explains an empty option list. */
export function buildSelectOptionsModel(
  parameter: LoadedToolParameter,
  value: JsonValue,
  source: DynamicOptionsContext,
): { model: JsonObject; missing: string | undefined } {
  const { options, missing } =
    parameter.type === 'group_tag'
      ? { options: listGroupTagOptions(parameter, source), missing: undefined }
      : parameter.type === 'genomebuild'
        ? { options: genomeBuilds(value, source), missing: undefined }
        : getSelectChoices(parameter, source);
  const dynamic = parameter.dynamic !== undefined || parameter.type === 'group_tag';
  return {
    model: {
      ...buildSelectBaseModel(parameter),
      options: listed(options, value, dynamic),
    },
    missing,
  };
}

/** Returns the choices that fit into a form, and marks the form if there are more. */
function limitChoices<T>(choices: readonly T[], max: number, { context }: DynamicOptionsContext): T[] {
  if (choices.length > max) context?.markIncomplete?.('limit');
  return choices.slice(0, max);
}

function listed(options: readonly ToolSelectOption[], value: JsonValue, dynamic: boolean): JsonValue[] {
  const chosen = new Set((Array.isArray(value) ? value : [value]).map(String));
  return options.map(
    (option): JsonValue => [option.label, option.value, dynamic ? chosen.has(option.value) : option.selected],
  );
}

/** Lists the genome build options: "?", the user's custom builds, the node's builds, and any other selected value. */
function genomeBuilds(value: JsonValue, { context }: DynamicOptionsContext): ToolSelectOption[] {
  const builds = new Map([['?', 'unspecified (?)']]);
  for (const { key, name } of context?.ownBuilds?.() ?? []) builds.set(key, `${name} (${key}) [Custom]`);
  for (const [key, label] of listKnownGenomeBuilds(context?.tables)) if (!builds.has(key)) builds.set(key, label);
  const chosen = new Set((Array.isArray(value) ? value : [value]).map(String));
  for (const one of chosen) if (one !== 'null' && one !== '' && !builds.has(one)) builds.set(one, one);
  return [...builds].map(([build, name]) => ({ value: build, label: name, selected: chosen.has(build) }));
}

export function buildDrillDownModel(parameter: LoadedToolParameter): JsonObject {
  const nodes = (tree: readonly DrillDownOptionNode[]): JsonObject[] =>
    tree.map(({ value, label, selected, children }) => ({ name: label, value, selected, options: nodes(children) }));
  return {
    ...buildSelectBaseModel(parameter),
    hierarchy: parameter.attributes.hierarchy ?? null,
    options: nodes(parameter.tree ?? []),
  };
}

/** Builds the form model of a column parameter, offering the columns common to all datasets of `data_ref`. */
export function buildColumnSelectModel(
  parameter: LoadedToolParameter,
  value: JsonValue,
  source: DynamicOptionsContext,
): JsonObject {
  const { attributes } = parameter;
  const reference = attributes.data_ref ?? '';
  const datasets = resolveColumnSources(parameter, source);
  const isTrue = (name: string) => parseXmlBoolean(attributes[name], false);
  const numerical = isTrue('numerical');
  const numbers = limitChoices(listCommonColumns(datasets, numerical), OPTION_ROWS_MAX, source);
  const table = datasets.find((dataset) => countColumns(dataset) > 0);
  const names = isTrue('use_header_names') && table ? columnNames(table, source) : [];
  const isUnknown = datasets.length > 0 && table === undefined && !hasOnlyEmptyData(datasets);
  const options = numbers.map((number): JsonValue => {
    const name = names[number - 1];
    return [name ? `c${number}: ${name}` : `Column: ${number}`, String(number), false];
  });
  const chosen =
    value ?? (parameter.optional || parameter.multiple || numbers[0] === undefined ? null : String(numbers[0]));
  return {
    ...buildSelectBaseModel(parameter),
    data_ref: reference,
    numerical,
    options,
    // The client then shows a text field. In a select without options, the user could neither see nor choose the column.
    ...(isUnknown && { is_workflow: true }),
    value: parameter.multiple && typeof chosen === 'string' ? [chosen] : chosen,
  };
}

function columnNames(
  { record, content, readLargeMetadata }: ToolInputDataset,
  { context }: DynamicOptionsContext,
): string[] {
  const known = addLargeMetadata(content?.metadata, readLargeMetadata?.()).column_names;
  if (Array.isArray(known) && known.length > 0) return known.map((name) => String(name ?? ''));
  const [first] = context?.lines?.(record.id) ?? [];
  return first === undefined ? [] : first.replace(/^#/, '').split('\t');
}
