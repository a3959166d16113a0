/** What a workflow asks for at the start, by the state of an input's step (workflows/input-state.ts). Pure. */
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { WorkflowStep } from '../definition.js';
import { isTrue, listedChoices } from '../input-state.js';

export interface InputRules {
  optional: boolean;
  /** Undefined: there is none. */
  default: JsonValue | undefined;
  /** What a parameter takes: `text`, `integer`, `float`, `boolean`, `color`, `directory_uri`; else the type of the step. */
  type: string;
  multiple: boolean;
  /** The only values that it takes. */
  restrictions: string[] | undefined;
  validators?: JsonValue[];
}

export function inputRules({ type, state }: Pick<WorkflowStep, 'type' | 'state'>): InputRules {
  const allowed = listedChoices(state.restrictions).map(({ value }) => value);
  return {
    optional: isTrue(state.optional),
    default: state.default ?? undefined,
    type: type === 'parameter_input' ? String(state.parameter_type ?? 'text') : type,
    multiple: isTrue(state.multiple),
    restrictions: allowed.length > 0 && !state.restrictOnConnections ? allowed : undefined,
    ...(Array.isArray(state.validators) ? { validators: state.validators } : {}),
  };
}
