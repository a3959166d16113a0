/** Whether a step runs: the expression that its workflow's author gave, over what the step gets. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { Isolate } from '../../toolbox/user-tool/evaluation.js';
import { conditionInput } from '../step-parameters.js';
import type { Message } from './progress.js';

export class StepFailure extends Error {
  constructor(readonly told: Message) {
    super(told.reason);
  }
}

/** Throws a `StepFailure` for what is no JavaScript, or says neither true nor false. */
export async function isWanted(
  isolate: Isolate,
  expression: string,
  inputs: JsonObject,
  step: number,
): Promise<boolean> {
  const value = plainInput(expression, inputs) ?? (await evaluated(isolate, expression, inputs, step));
  if (typeof value === 'boolean') return value;
  const details = `Type is: ${pythonType(value)}`;
  throw new StepFailure({ reason: 'when_not_boolean', workflow_step_id: step, details });
}

/** Galaxy's client explains the failure itself, and appends the type as Galaxy names it. */
function pythonType(value: JsonValue): string {
  if (typeof value === 'object') return value === null ? 'NoneType' : Array.isArray(value) ? 'list' : 'dict';
  return typeof value === 'string' ? 'str' : Number.isInteger(value) ? 'int' : 'float';
}

/** `$(inputs.run)`, as most are, needs no thread. */
function plainInput(expression: string, inputs: JsonObject): JsonValue | undefined {
  const name = conditionInput(expression);
  return name !== undefined && Object.hasOwn(inputs, name) ? inputs[name] : undefined;
}

async function evaluated(isolate: Isolate, text: string, inputs: JsonObject, step: number): Promise<JsonValue> {
  const failed = (details: string) =>
    new StepFailure({ reason: 'expression_evaluation_failed', workflow_step_id: step, details });
  const [, call, body] = /^\s*\$(?:\(([\s\S]*)\)|\{([\s\S]*)\})\s*$/.exec(text) ?? [];
  const code = call ?? body;
  if (code === undefined) throw failed('An expression stands in $(…).');
  const result = await isolate.evaluate({
    libraries: [],
    plain: JSON.stringify(inputs),
    marked: [],
    runtime: '{}',
    expressions: [{ kind: call === undefined ? 'body' : 'expression', code }],
  });
  if ('fault' in result) throw failed(result.fault.reason);
  const [value] = result.values;
  if (value === undefined || value.isText) return value?.plain ?? null;
  return JSON.parse(value.plain) as JsonValue;
}
