/**
 * Pins a workflow's tool versions and reference data when it is invoked, and looks up the pins for each step. Only the
 * outermost invocation records them, so they also apply to a subworkflow started by a node of an earlier release.
 */
import { draftOf } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import {
  isProvisional,
  type Need,
  needKey,
  needsOfInvocation,
  needsOfJob,
  type Reference,
  type StepNeeds,
} from '../../../protocol/account/needs.js';
import type { AccountView, InvocationRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { type ToolContextDeps, toolContext } from '../../jobs/submit/tool-context.js';
import type { Capabilities } from '../../toolbox/capabilities.js';
import {
  buildsOfLines,
  chosenLines,
  distinctLines,
  linesMatching,
  lookedUpLines,
  readsTables,
  tableOfSelect,
} from '../../toolbox/data-tables/used-lines.js';
import { genomeBuildOf } from '../../toolbox/dataset-facts.js';
import { loaded } from '../../toolbox/loaded.js';
import { mapState } from '../../toolbox/parameters/state-map.js';
import { datasetsOf } from '../../toolbox/rendering/names.js';
import type { Tool, Toolbox, ToolContext } from '../../toolbox/tool.js';
import { toolAddress } from '../../toolbox/tool-address.js';
import { ownTool } from '../../toolbox/user-tool/user-tools.js';
import { allSteps, type StepTool, type WorkflowDefinition } from '../definition.js';
import { toolOfStep } from '../step-model.js';
import { type Invocation, invocationOf } from './progress.js';
import { knownStates } from './said-parameters.js';
import { type PinnedNeeds, type PinnedStep, refusedLines } from './step-needs.js';

export interface WorkflowNeedsDeps extends ToolContextDeps {
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'expand'>;
  capabilities: Capabilities;
  log: Pick<AccountLog, 'append'>;
  definition: (view: AccountView, version: string) => WorkflowDefinition;
  ids: { isOwn(id: string): boolean };
}

type Run = Pick<InvocationRecord, 'inputs' | 'parameters' | 'history'>;

export class WorkflowNeeds implements PinnedNeeds {
  private readonly positions = new WeakMap<WorkflowDefinition, number[]>();

  constructor(private readonly deps: WorkflowNeedsDeps) {}

  /**
   * Returns the tools and reference data that the run would currently use on this node.
   * @throws `toolbox/reference-unreadable`
   */
  async pin(view: AccountView, definition: WorkflowDefinition, run: Run): Promise<StepNeeds> {
    const context = toolContext(view, run.history, this.deps);
    const steps = knownStates(definition, run).map(({ step, stateFor }) => ({
      stateFor,
      tool: step.tool && this.installed(view, step.tool).tool,
    }));
    // A data manager step changes the data tables, so later jobs pin their table entries at submission instead.
    const fillsTables = steps.some(({ tool }) => tool?.dataManager);
    const data = Object.values(run.inputs).flatMap((input) => (input.kind === 'value' ? [] : [input]));
    let builds: string[] | undefined;
    const found = new Map<string, StepNeeds[number]>();
    const slices = new Slices('pinning the tools and reference data of a workflow');
    for (const [position, { tool, stateFor }] of steps.entries()) {
      if (tool === undefined) continue;
      if (slices.isDue()) await slices.pause();
      let references: Reference[] = [];
      if (!fillsTables && readsTables(tool)) {
        builds ??= [...new Set(datasetsOf({ state: {}, inputs: { data } }, context).map(genomeBuildOf))];
        references = this.linesOf(tool, stateFor(tool), builds, context);
        // A mapper assigns its genome's build to its output, and later steps look up table entries by that build.
        builds = [...new Set([...builds, ...buildsOfLines(this.deps.tables, references)])];
      }
      const toolCode = this.deps.capabilities.codeOf(tool);
      for (const need of needsOfJob({ tool: tool.id, toolVersion: tool.version, toolCode, references })) {
        const entry = found.get(needKey(need)) ?? { need, steps: [] };
        found.set(needKey(need), entry);
        entry.steps.push(position);
      }
    }
    const identified = [...found.values()].map(async ({ need, steps }): Promise<StepNeeds> => {
      if (need.kind === 'tool') return [{ need, steps }];
      return (await this.deps.capabilities.references.pin([need])).map((line) => ({
        need: { ...need, ...line },
        steps,
      }));
    });
    return (await Promise.all(identified)).flat();
  }

  /**
   * Records the pins that were unknown at request time: digests of large files, or all pins if this node accepted the
   * invocation under an earlier release.
   */
  async complete({ view, record, definition }: Invocation, signal: AbortSignal): Promise<void> {
    const { log, ids, capabilities } = this.deps;
    if (record.parent || record.ended || !ids.isOwn(record.id)) return;
    const write = (needs: StepNeeds) =>
      log.append(view.account, () => [draftOf('invocation.pinned', { id: record.id, needs })]);
    const before = record.needs ?? (await this.pin(view, definition, record));
    if (record.needs === undefined) await write(before);
    const after = await Promise.all(
      before.map(async ({ need, steps }) => ({
        steps,
        need:
          need.kind === 'reference' && isProvisional(need)
            ? await capabilities.references.complete(need, signal)
            : need,
      })),
    );
    if (after.some(({ need }, index) => need !== before[index]?.need)) await write(after);
  }

  ofStep(invocation: Invocation, step: number): PinnedStep {
    const { root, position } = this.locate(invocation, step);
    const needs = (root.needs ?? []).flatMap(({ need, steps }) => (steps.includes(position) ? [need] : []));
    const references = needs.filter((need) => need.kind === 'reference');
    const hasMoved = !this.deps.ids.isOwn(root.id);
    const pinned = needs.find((need) => need.kind === 'tool');
    if (pinned) {
      const found = this.deps.toolbox.tool(pinned.id, pinned.version);
      const isSame = found && this.deps.capabilities.hasCode(found, pinned.digest);
      return { tool: isSame ? found : undefined, need: pinned, references, hasMoved };
    }
    const named = invocation.definition.steps[step]?.tool ?? { id: '', version: '' };
    const { tool, change } = this.installed(invocation.view, named);
    const need: Need = { kind: 'tool', id: named.id, version: named.version || (toolAddress(named.id)?.version ?? '') };
    // Without a pin, the version that the accepting node would have used is unknown, unless the tool is bundled.
    const isUncertain = hasMoved && change !== undefined && !tool?.bundled;
    return { tool: isUncertain ? undefined : tool, need, references, hasMoved };
  }

  referencesOf(invocation: Invocation): Reference[] {
    return needsOfInvocation(this.locate(invocation, 0).root).filter((need) => need.kind === 'reference');
  }

  hasSameTools(invocation: Invocation): boolean {
    const { root, position } = this.locate(invocation, 0);
    if (root.needs === undefined) return this.deps.ids.isOwn(root.id);
    const all = allSteps(invocation.definition);
    return root.needs.every(({ need, steps }) =>
      steps.every((step) => {
        const named = all[step - position]?.tool;
        if (need.kind !== 'tool' || !named) return true;
        const { tool } = this.installed(invocation.view, named);
        return tool?.version === need.version && this.deps.capabilities.hasCode(tool, need.digest);
      }),
    );
  }

  private installed(view: AccountView, tool: StepTool) {
    const { toolbox } = this.deps;
    return toolOfStep({ tool }, { toolbox, ownTool: (uuid) => ownTool(toolbox, view, uuid) });
  }

  /** Returns the outermost invocation, and the step's position in its flattened step list. */
  private locate({ view, record, definition }: Invocation, step: number): { root: InvocationRecord; position: number } {
    let positions = this.positions.get(definition);
    if (positions === undefined) {
      positions = [0];
      for (const one of definition.steps) positions.push((positions.at(-1) ?? 0) + allSteps({ steps: [one] }).length);
      this.positions.set(definition, positions);
    }
    const own = positions[step] ?? 0;
    const parent = record.parent && view.get('invocation', record.parent.invocation);
    const outer = parent && invocationOf(view, parent, this.deps.definition);
    if (!record.parent || !outer) return { root: record, position: own };
    const { root, position } = this.locate(outer, record.parent.step);
    return { root, position: position + 1 + own };
  }

  private linesOf(tool: Tool, given: JsonObject, builds: readonly string[], context: ToolContext): Reference[] {
    const { toolbox, tables } = this.deps;
    const { jobs, errors } = toolbox.expand(tool, given, context, { isWorkflowStep: true, keepsInvalid: true });
    const state = jobs[0]?.state ?? given;
    // An option that depends on data fails validation until that data exists, so include the rejected table entries
    // too.
    const lines = [...chosenLines(tool, state, tables), ...refusedLines(tool, given, errors, tables)];
    mapState(loaded(tool).inputs, state, (parameter) => {
      const table = parameter.dynamic?.depends.length ? tableOfSelect(parameter) : undefined;
      if (table !== undefined && !lines.some((line) => line.table === table))
        lines.push(...linesMatching(tables, table, builds));
    });
    return distinctLines([...lines, ...lookedUpLines(tool, state, builds, tables)]);
  }
}
