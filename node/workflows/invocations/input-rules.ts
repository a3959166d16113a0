/** Derives the constraints on a workflow input from the state of its step (workflows/input-state.ts). No I/O. */
import type { JsonValue } from '../../../protocol/account/entry.js';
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

/** Returns why a collection cannot be an input's sample sheet, as a phrase to follow the input's name. */
export function checkSheetColumns(
  step: Pick<WorkflowStep, 'state'> | undefined,
  collection: { collectionType: string; sheet?: { columns: unknown } | undefined } | undefined,
): string | undefined {
  if (collection === undefined || !isSampleSheetType(collection.collectionType)) return undefined;
  return describeColumnMismatch(step?.state.column_definitions, collection.sheet?.columns);
}
