/**
 * Decides from a workflow's definition which outputs a run with "Keep only the marked outputs" keeps, so that each
 * dataset has its marker from the start. No I/O.
 */
import { type JobIntermediates, OUTPUT_NAME_CHARS_MAX } from '../../../protocol/account/intermediates.js';
import type { AccountView, InvocationRecord } from '../../../protocol/account/records.js';
import { isCollectionOperationId } from '../../toolbox/operation-ids.js';
import type { Tool } from '../../toolbox/tool.js';
import { getSubworkflowOutputs, isInputStepType } from '../check.js';
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { migrateLegacyStepOutputName } from '../former-steps.js';
import type { ResolvedWorkflowInvocation } from '../invocations/progress.js';
import { loadWorkflowDefinition } from '../versions.js';

type StepOutput = { step: number; output: string };

interface KeptOutputs {
  /** The names of the kept outputs, by step index. */
  names: Map<number, Set<string>>;
  subworkflows: Map<number, KeptOutputs>;
}

const keptByDefinition = new WeakMap<WorkflowDefinition, KeptOutputs>();

/** Whether the workflow marks a result. A marked input does not count, nor does a mark within a subworkflow. */
export function hasMarkedOutputs({ steps }: WorkflowDefinition): boolean {
  return steps.some(({ type, outputs }) => !isInputStepType(type) && outputs.length > 0);
}

/** Returns the outermost invocation of the run that contains `record`, if that run keeps only its marked outputs. */
export function findRunWithIntermediates(view: AccountView, record: InvocationRecord): InvocationRecord | undefined {
  const { root } = findRoot(view, record);
  return root.keepsOnlyMarked ? root : undefined;
}

/**
 * Returns the marker for the jobs of a step, or undefined in an ordinary run. `names` are those of the outputs and
 * output collections.
 */
export function getStepIntermediates(...step: Parameters<typeof selectUnmarkedOutputs>): JobIntermediates | undefined {
  const [{ view, record }] = step;
  return findRunWithIntermediates(view, record) && selectUnmarkedOutputs(...step);
}

/** Decides the same for any run, so that the owner of an ordinary one can free these outputs afterwards. */
export function selectUnmarkedOutputs(
  { view, record, definition }: ResolvedWorkflowInvocation,
  step: number,
  names: readonly string[],
  tool?: Pick<Tool, 'credentials' | 'entryPoints' | 'dataSource' | 'dataManager'>,
): JobIntermediates {
  const { root, path } = findRoot(view, record);
  if (tool?.credentials || tool?.entryPoints || tool?.dataSource || tool?.dataManager)
    return { run: root.id, except: 'all' };
  const outermost = path.length === 0 ? definition : loadWorkflowDefinition(view, root.version);
  const kept = findKeptOutputs(outermost, path, step);
  const isKept = (name: string) =>
    kept.has(name) || kept.has(migrateLegacyStepOutputName(definition.steps[step], name));
  // A job that replaces this one can have a marked output that this one lacks.
  const possible = [...kept].filter(({ length }) => length <= OUTPUT_NAME_CHARS_MAX);
  return { run: root.id, except: [...new Set([...possible, ...names.filter(isKept)])] };
}

/** Returns the names of a step's kept outputs. `path` leads through the subworkflow steps to the step's workflow. */
export function findKeptOutputs(
  outermost: WorkflowDefinition,
  path: readonly number[],
  step: number,
): ReadonlySet<string> {
  const all = keptByDefinition.getOrInsertComputed(outermost, () => traceKeptOutputs(outermost, listMarked(outermost)));
  const own = path.reduce<KeptOutputs | undefined>((outer, index) => outer?.subworkflows.get(index), all);
  return own?.names.get(step) ?? new Set();
}

/** `path` has the indexes of the subworkflow steps that lead from the root to `record`. */
export function findRoot(view: AccountView, record: InvocationRecord): { root: InvocationRecord; path: number[] } {
  const outer = record.parent && view.get('invocation', record.parent.invocation);
  if (record.parent === undefined || outer === undefined) return { root: record, path: [] };
  const { root, path } = findRoot(view, outer);
  return { root, path: [...path, record.parent.step] };
}

function listMarked({ steps }: WorkflowDefinition): StepOutput[] {
  return steps.flatMap(({ outputs }, step) => outputs.map(({ output }) => ({ step, output })));
}

/**
 * Follows the wanted outputs back through the steps that only pass data on. Such a step reads no file, so it would
 * succeed even after the loss of an intermediate, and leave a kept output without content.
 */
function traceKeptOutputs({ steps }: WorkflowDefinition, wanted: readonly StepOutput[]): KeptOutputs {
  const kept: KeptOutputs = { names: new Map(), subworkflows: new Map() };
  const add = ({ step, output }: StepOutput) => kept.names.getOrInsertComputed(step, () => new Set()).add(output);
  for (const one of wanted) add(one);
  // A step comes after the steps that it reads.
  for (const [index, step] of [...steps.entries()].reverse()) {
    const names = kept.names.get(index);
    if (names === undefined) continue;
    const inner = step.subworkflow && traceSubworkflow(step.subworkflow, names);
    if (inner) kept.subworkflows.set(index, inner);
    for (const connection of step.connections)
      if (inner ? inner.names.has(connection.inner ?? -1) : isPassingDataOn(step)) add(connection.from);
  }
  return kept;
}

function traceSubworkflow(definition: WorkflowDefinition, names: ReadonlySet<string>): KeptOutputs {
  const ports = getSubworkflowOutputs(definition);
  return traceKeptOutputs(
    definition,
    [...names].flatMap((name) => ports.get(name) ?? []),
  );
}

function isPassingDataOn({ type, tool }: WorkflowStep): boolean {
  return type === 'pause' || [type, tool?.id].includes('pick_value') || isCollectionOperationId(tool?.id ?? '');
}
