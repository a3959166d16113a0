/** Evaluates a step's `when` expression against its inputs, to decide whether the step runs. */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { JavaScriptIsolate } from '../../toolbox/user-tool/evaluation.js';
import { parseInputNameFromStepCondition } from '../step-parameters.js';
import type { InvocationMessage } from './progress.js';

/** Thrown to fail an invocation at a step. `told` is the message to record, in Galaxy's format. */
export class WorkflowStepFailedError extends Error {
  constructor(readonly told: InvocationMessage) {
    super(told.reason);
  }
}

/**
 * Evaluates a step's `when` condition.
 * @throws `WorkflowStepFailedError` if the expression is invalid or its result is not a boolean
 */
export async function evaluateStepCondition(
  isolate: JavaScriptIsolate,
  expression: string,
  inputs: JsonObject,
  step: number,
): Promise<boolean> {
  const value = plainInput(expression, inputs) ?? (await evaluateInIsolate(isolate, expression, inputs, step));
  if (typeof value === 'boolean') return value;
  const details = `Type is: ${pythonType(value)}`;
  throw new WorkflowStepFailedError({ reason: 'when_not_boolean', workflow_step_id: step, details });
}

/** Returns a value's Python type name, which Galaxy's client appends to its own explanation of the failure. */
function pythonType(value: JsonValue): string {
  if (typeof value === 'object') return value === null ? 'NoneType' : Array.isArray(value) ? 'list' : 'dict';
  return typeof value === 'string' ? 'str' : Number.isInteger(value) ? 'int' : 'float';
}

/** Evaluates the common form `$(inputs.name)` directly, without the JavaScript worker thread. */
function plainInput(expression: string, inputs: JsonObject): JsonValue | undefined {
  const name = parseInputNameFromStepCondition(expression);
  return name !== undefined && Object.hasOwn(inputs, name) ? inputs[name] : undefined;
}

async function evaluateInIsolate(
  isolate: JavaScriptIsolate,
  text: string,
  inputs: JsonObject,
  step: number,
): Promise<JsonValue> {
  const failed = (details: string) =>
    new WorkflowStepFailedError({ reason: 'expression_evaluation_failed', workflow_step_id: step, details });
  const [, call, body] = /^\s*\$(?:\(([\s\S]*)\)|\{([\s\S]*)\})\s*$/.exec(text) ?? [];
  const code = call ?? body;
  if (code === undefined) throw failed('The condition must be an expression of the form $(…).');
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
