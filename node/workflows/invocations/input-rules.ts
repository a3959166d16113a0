/** Derives the constraints on a workflow input from the state of its step (workflows/input-state.ts). No I/O. */
import { type SampleSheet, sampleSheetSchema } from '../../../protocol/account/entries.js';
import type { JsonValue } from '../../../protocol/account/entry.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { validateSampleSheet } from '../../data/collections/sample-sheet.js';
import { sampleSheetColumnsSchema } from '../../data/collections/sample-sheet-columns.js';
import { isSampleSheetType } from '../../toolbox/parameters/collection-type.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { describeColumnMismatch } from '../../toolbox/parameters/sheet-columns.js';
import type { WorkflowStep } from '../definition.js';
import { isTrue, normalizeInputChoices } from '../input-state.js';

export interface WorkflowInputConstraints {
  optional: boolean;
  /** The input's default value, if it has one. */
  default: JsonValue | undefined;
  /**
   * A parameter's type (`text`, `integer`, `float`, `boolean`, `color`, `directory_uri`), or the step type for a data
   * input.
   */
  type: string;
  multiple: boolean;
  /** The allowed values; undefined if any value is allowed. */
  restrictions: string[] | undefined;
  validators?: JsonValue[];
}

export function getInputConstraints({ type, state }: Pick<WorkflowStep, 'type' | 'state'>): WorkflowInputConstraints {
  const allowed = normalizeInputChoices(state.restrictions).map(({ value }) => value);
  // Galaxy also reads a parameter's default from `{src: 'json', value}`.
  const wrapped = type === 'parameter_input' && isObject(state.default) ? state.default.value : undefined;
  return {
    optional: isTrue(state.optional),
    default: (wrapped === undefined ? state.default : wrapped) ?? undefined,
    type: type === 'parameter_input' ? String(state.parameter_type ?? 'text') : type,
    multiple: isTrue(state.multiple),
    restrictions: allowed.length > 0 && !state.restrictOnConnections ? allowed : undefined,
    ...(Array.isArray(state.validators) ? { validators: state.validators } : {}),
  };
}

/**
 * Returns why a collection cannot be an input's sample sheet, as a phrase to follow the input's name. A sheet that has
 * rows but defines no columns, as Planemo creates it, must have values that the input's columns accept.
 */
export function checkSheetColumns(
  step: Pick<WorkflowStep, 'state'> | undefined,
  collection:
    | { collectionType: string; sheet?: SampleSheet | undefined; elements?: readonly { identifier: string }[] }
    | undefined,
): string | undefined {
  if (collection === undefined || !isSampleSheetType(collection.collectionType)) return undefined;
  const { collectionType, sheet, elements = [] } = collection;
  const wanted = step?.state.column_definitions;
  const columns = sheet?.columns.length === 0 ? parseInputColumns(wanted) : undefined;
  if (columns === undefined) return describeColumnMismatch(wanted, sheet?.columns);
  try {
    const identifiers = elements.length > 0 ? elements.map(({ identifier }) => identifier) : undefined;
    validateSampleSheet(collectionType, { columns, rows: sheet?.rows }, identifiers);
    return undefined;
  } catch (error) {
    if (!isDomainError(error, 'datasets/bad-collection')) throw error;
    return `cannot take this sample sheet: ${error.data.reason}`;
  }
}

/** A workflow file may leave out `optional`, and may have keys that a request's columns may not. */
function parseInputColumns(columns: JsonValue | undefined): SampleSheet['columns'] | undefined {
  if (!Array.isArray(columns)) return undefined;
  const complete = columns.map((column) => ({ type: 'string', optional: false, ...(isObject(column) && column) }));
  return sampleSheetColumnsSchema.safeParse(sampleSheetSchema.shape.columns.safeParse(complete).data).data;
}
