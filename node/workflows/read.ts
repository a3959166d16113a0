/**
 * Parses a workflow in any accepted form: .ga or Format 2, as text, as JSON, or in a client's `yaml_content` wrapper.
 */
import { isDomainError } from '../../protocol/runtime/errors.js';
import { assertJsonTextWithinBudget, assertJsonWithinBudget } from '../../protocol/runtime/input/json.js';
import { UntrustedInputLimitTracker } from '../../protocol/runtime/input/limits.js';
import { parseUserYaml } from '../formats/yaml.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import type { WorkflowDefinition } from './definition.js';
import { workflowErrors } from './errors.js';
import { convertFormat2ToGa, isFormat2Workflow } from './format2.js';
import { stripEditorFields } from './from-editor.js';
import { parseGaWorkflow, SUBWORKFLOW_DEPTH_MAX, type SubworkflowResolver, serializeGaWorkflow } from './ga.js';

const SUBJECT = 'The workflow';

/**
 * Parses and validates a workflow in .ga format or Format 2.
 * @param budget Size budget charged for the expanded workflow; shared by workflows that are read together
 * @throws `workflows/not-a-workflow`, `workflows/bad-step`, `json/too-deep`, `input/over-limit`
 */
export function readWorkflow(
  given: unknown,
  find?: SubworkflowResolver,
  budget = createWorkflowSizeBudget(),
): WorkflowDefinition {
  return read(given, find, budget, false);
}

/** Like `readWorkflow`, but as strict about the UUIDs of steps as Galaxy is with a file that a user sends. */
export function readUploadedWorkflow(given: unknown, find?: SubworkflowResolver): WorkflowDefinition {
  return read(given, find, createWorkflowSizeBudget(), true);
}

function read(
  given: unknown,
  find: SubworkflowResolver | undefined,
  budget: UntrustedInputLimitTracker,
  isUpload: boolean,
): WorkflowDefinition {
  const text = typeof given === 'string' ? given : (given as { yaml_content?: unknown } | null)?.yaml_content;
  const value = typeof text === 'string' ? readText(text) : given;
  const findCounted: SubworkflowResolver | undefined =
    find &&
    ((id, step) => {
      const found = find(id, step);
      assertJsonWithinBudget(serializeGaWorkflow(found), budget);
      return found;
    });
  if (isFormat2Workflow(value)) return parseGaWorkflow(convertFormat2ToGa(value, budget), findCounted, isUpload);
  rejectUndeclaredFormat2(value);
  const file = stripEditorFields(value);
  assertJsonWithinBudget(file, budget);
  return parseGaWorkflow(withSharedSubworkflows(file, budget), findCounted, isUpload);
}

export function createWorkflowSizeBudget(): UntrustedInputLimitTracker {
  return new UntrustedInputLimitTracker('workflow', SUBJECT);
}

/**
 * Rejects a Format 2 file without the right `class`. Read as a .ga file, it would lose its inputs, connections and
 * values.
 */
function rejectUndeclaredFormat2(file: unknown): void {
  if (!isObject(file) || file.a_galaxy_workflow) return;
  const hasSources = (inputs: unknown) =>
    isObject(inputs) && Object.values(inputs).some((one) => !isObject(one) || 'source' in one);
  const isFormat2Step = (step: unknown) =>
    isObject(step) && (step.state || step.run || step.connect || hasSources(step.in));
  const steps: unknown[] = typeof file.steps === 'object' ? Object.values(file.steps ?? {}) : [];
  if (file.class === undefined && !steps.some(isFormat2Step)) return;
  const given = file.class === undefined ? 'missing' : JSON.stringify(file.class).slice(0, 100);
  throw workflowErrors('not-a-workflow', { reason: `its class is ${given}, but must be exactly "GalaxyWorkflow"` });
}

/**
 * Inlines the subworkflows that a .ga file stores once under `subworkflows` and references as `content_id: "#name"`.
 */
function withSharedSubworkflows(file: unknown, budget: UntrustedInputLimitTracker): unknown {
  if (!isObject(file)) return file;
  const { subworkflows, ...main } = file;
  if (!isObject(subworkflows)) return file;
  const shared = new Map<unknown, unknown>(Object.entries(subworkflows).map(([name, one]) => [`#${name}`, one]));
  const expand = (workflow: unknown, depth: number): unknown => {
    if (!isObject(workflow) || typeof workflow.steps !== 'object' || depth > SUBWORKFLOW_DEPTH_MAX) return workflow;
    const steps = Object.entries(workflow.steps ?? {}).map(([key, step]) => {
      if (!isObject(step) || step.type !== 'subworkflow') return [key, step];
      const named = shared.get(step.content_id);
      assertJsonWithinBudget(named, budget);
      return [key, { ...step, subworkflow: expand(step.subworkflow ?? named, depth + 1) }];
    });
    return { ...workflow, steps: Object.fromEntries(steps) };
  };
  return expand(main, 0);
}

function readText(text: string): unknown {
  if (text.trim() === '') throw workflowErrors('not-a-workflow', { reason: 'it is empty' });
  try {
    if (!/^\s*[{[]/.test(text)) return parseUserYaml(text, SUBJECT, true);
    assertJsonTextWithinBudget(text, createWorkflowSizeBudget());
    return JSON.parse(text);
  } catch (cause) {
    if (isDomainError(cause)) throw cause;
    const [line] = cause instanceof Error ? cause.message.split('\n') : [];
    throw workflowErrors('not-a-workflow', { reason: `it is neither JSON nor YAML (${line})` }, { cause });
  }
}
