/** A workflow in whatever form it was given: Galaxy's own file or format 2, as a text, as JSON, or wrapped as clients wrap it. */
import { isDomainError } from '../../protocol/runtime/errors.js';
import { checkJsonText, checkJsonValue } from '../../protocol/runtime/input/json.js';
import { Budget } from '../../protocol/runtime/input/limits.js';
import { parseUserYaml } from '../formats/yaml.js';
import type { WorkflowDefinition } from './definition.js';
import { workflowErrors } from './errors.js';
import { fromFormat2, isFormat2 } from './format2.js';
import { withoutShown } from './from-editor.js';
import { type FindWorkflow, readGa, writeGa } from './ga.js';

const WHAT = 'The workflow';

/**
 * @param budget is charged for the expanded workflow. Workflows that are read together share one.
 * @throws `workflows/not-a-workflow`, `workflows/bad-step`, `json/too-deep`, `input/over-limit`
 */
export function readWorkflow(given: unknown, find?: FindWorkflow, budget = workflowBudget()): WorkflowDefinition {
  const text = typeof given === 'string' ? given : (given as { yaml_content?: unknown } | null)?.yaml_content;
  const value = typeof text === 'string' ? readText(text) : given;
  const findCounted: FindWorkflow | undefined =
    find &&
    ((id, step) => {
      const found = find(id, step);
      checkJsonValue(writeGa(found), budget);
      return found;
    });
  if (isFormat2(value)) return readGa(fromFormat2(value, budget), findCounted);
  const file = withoutShown(value);
  checkJsonValue(file, budget);
  return readGa(file, findCounted);
}

export function workflowBudget(): Budget {
  return new Budget('workflow', WHAT);
}

function readText(text: string): unknown {
  if (text.trim() === '') throw workflowErrors('not-a-workflow', { reason: 'it is empty' });
  try {
    if (!/^\s*[{[]/.test(text)) return parseUserYaml(text, WHAT);
    checkJsonText(text, workflowBudget());
    return JSON.parse(text);
  } catch (cause) {
    if (isDomainError(cause)) throw cause;
    const [line] = cause instanceof Error ? cause.message.split('\n') : [];
    throw workflowErrors('not-a-workflow', { reason: `it is neither JSON nor YAML (${line})` }, { cause });
  }
}
