/**
 * Pins a workflow's tool versions and reference data when it is invoked, and looks up the pins for each step. Only the
 * outermost invocation records them, so they also apply to a subworkflow started by a node of an earlier release.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import {
  getInvocationRequirements,
  getJobRunRequirements,
  getToolOrDataRequirementKey,
  hasProvisionalDigest,
  type RequiredDataTableRow,
  type ToolOrDataRequirement,
  type WorkflowStepRequirements,
} from '../../../protocol/account/needs.js';
import type { AccountView, InvocationRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { createToolParameterDataLookup, type ToolParameterDataLookupDeps } from '../../jobs/submit/tool-context.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import {
  dedupeTableRows,
  findMatchingTableRows,
  getRowGenomeBuilds,
  getSelectedTableRows,
  getSelectParameterDataTableName,
  predictTableRowsReadByTemplates,
  usesDataTables,
} from '../../toolbox/data-tables/used-lines.js';
import { getEffectiveGenomeBuild } from '../../toolbox/dataset-attributes.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import { transformToolStateValues } from '../../toolbox/parameters/state-map.js';
import { resolveJobDatasets } from '../../toolbox/rendering/names.js';
import type { Tool, Toolbox, ToolParameterDataLookup } from '../../toolbox/tool.js';
import { parseShedToolId } from '../../toolbox/tool-address.js';
import { loadAccountUserTool } from '../../toolbox/user-tool/user-tools.js';
import { flattenWorkflowSteps, type WorkflowDefinition, type WorkflowStepToolRef } from '../definition.js';
import { resolveStepTool } from '../step-model.js';
import { type ResolvedWorkflowInvocation, resolveInvocation } from './progress.js';
import {
  getDataTableRowsOfInvalidInputs,
  type PinnedStepRequirements,
  type PinnedWorkflowRequirements,
} from './step-requirements.js';
import { getStepStatesBeforeRun } from './validate-steps.js';

export interface WorkflowToolAndDataVersionPinnerDeps extends ToolParameterDataLookupDeps {
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'expand'>;
  capabilities: ToolAndDataRequirementChecker;
  log: Pick<AccountLog, 'append'>;
  definition: (view: AccountView, version: string) => WorkflowDefinition;
  ids: { isOwn(id: string): boolean };
}

type Run = Pick<InvocationRecord, 'inputs' | 'parameters' | 'history'>;

export class WorkflowToolAndDataVersionPinner implements PinnedWorkflowRequirements {
  private readonly positions = new WeakMap<WorkflowDefinition, number[]>();

  constructor(private readonly deps: WorkflowToolAndDataVersionPinnerDeps) {}

  /**
   * Returns the tools and reference data that the run would currently use on this node.
   * @throws `toolbox/reference-unreadable`
   */
  async pin(view: AccountView, definition: WorkflowDefinition, run: Run): Promise<WorkflowStepRequirements> {
    const context = createToolParameterDataLookup(view, run.history, this.deps);
    const steps = getStepStatesBeforeRun(definition, run).map(({ step, stateFor }) => ({
      stateFor,
      tool: step.tool && this.installed(view, step.tool).tool,
    }));
    // A data manager step changes the data tables, so later jobs pin their table entries at submission instead.
    const fillsTables = steps.some(({ tool }) => tool?.dataManager);
    const data = Object.values(run.inputs).flatMap((input) => (input.kind === 'value' ? [] : [input]));
    let builds: string[] | undefined;
    const found = new Map<string, WorkflowStepRequirements[number]>();
    const slices = new EventLoopYielder('pinning the tools and reference data of a workflow');
    for (const [position, { tool, stateFor }] of steps.entries()) {
      if (tool === undefined) continue;
      if (slices.isDue()) await slices.pause();
      let references: RequiredDataTableRow[] = [];
      if (!fillsTables && usesDataTables(tool)) {
        builds ??= [
          ...new Set(resolveJobDatasets({ state: {}, inputs: { data } }, context).map(getEffectiveGenomeBuild)),
        ];
        references = this.linesOf(tool, stateFor(tool), builds, context);
        // A read-mapping tool assigns its reference genome's build to its output, and later steps look up data table
        // entries by that build.
        builds = [...new Set([...builds, ...getRowGenomeBuilds(this.deps.tables, references)])];
      }
      const toolCode = this.deps.capabilities.codeOf(tool);
      for (const need of getJobRunRequirements({ tool: tool.id, toolVersion: tool.version, toolCode, references })) {
        const entry = found.get(getToolOrDataRequirementKey(need)) ?? { need, steps: [] };
        found.set(getToolOrDataRequirementKey(need), entry);
        entry.steps.push(position);
      }
    }
    const identified = [...found.values()].map(async ({ need, steps }): Promise<WorkflowStepRequirements> => {
      if (need.kind === 'tool') return [{ need, steps }];
      return (await this.deps.capabilities.references.pin([need])).map((line) => ({
        need: { ...need, ...line },
        steps,
      }));
    });
    return (await Promise.all(identified)).flat();
  }

  /**
   * Completes an invocation's pinned tool versions and reference data: adds the digests of large files that were
   * unknown at request time, or all pins if this node accepted the invocation under an earlier release.
   */
  async complete({ view, record, definition }: ResolvedWorkflowInvocation, signal: AbortSignal): Promise<void> {
    const { log, ids, capabilities } = this.deps;
    if (record.parent || record.ended || !ids.isOwn(record.id)) return;
    const write = (needs: WorkflowStepRequirements) =>
      log.append(view.account, () => [createDraftEntry('invocation.pinned', { id: record.id, needs })]);
    const before = record.needs ?? (await this.pin(view, definition, record));
    if (record.needs === undefined) await write(before);
    const after = await Promise.all(
      before.map(async ({ need, steps }) => ({
        steps,
        need:
          need.kind === 'reference' && hasProvisionalDigest(need)
            ? await capabilities.references.complete(need, signal)
            : need,
      })),
    );
    if (after.some(({ need }, index) => need !== before[index]?.need)) await write(after);
  }

  ofStep(invocation: ResolvedWorkflowInvocation, step: number): PinnedStepRequirements {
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
    const need: ToolOrDataRequirement = {
      kind: 'tool',
      id: named.id,
      version: named.version || (parseShedToolId(named.id)?.version ?? ''),
    };
    // If the invocation pinned no tool version, the version on the node that accepted it is unknown, unless the tool is
    // bundled.
    const isUncertain = hasMoved && change !== undefined && !tool?.bundled;
    return { tool: isUncertain ? undefined : tool, need, references, hasMoved };
  }

  referencesOf(invocation: ResolvedWorkflowInvocation): RequiredDataTableRow[] {
    return getInvocationRequirements(this.locate(invocation, 0).root).filter((need) => need.kind === 'reference');
  }

  hasSameTools(invocation: ResolvedWorkflowInvocation): boolean {
    const { root, position } = this.locate(invocation, 0);
    if (root.needs === undefined) return this.deps.ids.isOwn(root.id);
    const all = flattenWorkflowSteps(invocation.definition);
    return root.needs.every(({ need, steps }) =>
      steps.every((step) => {
        const named = all[step - position]?.tool;
        if (need.kind !== 'tool' || !named) return true;
        const { tool } = this.installed(invocation.view, named);
        return tool?.version === need.version && this.deps.capabilities.hasCode(tool, need.digest);
      }),
    );
  }

  private installed(view: AccountView, tool: WorkflowStepToolRef) {
    const { toolbox } = this.deps;
    return resolveStepTool({ tool }, { toolbox, ownTool: (uuid) => loadAccountUserTool(toolbox, view, uuid) });
  }

  /** Returns the outermost invocation, and the step's position in its flattened step list. */
  private locate(
    { view, record, definition }: ResolvedWorkflowInvocation,
    step: number,
  ): { root: InvocationRecord; position: number } {
    let positions = this.positions.get(definition);
    if (positions === undefined) {
      positions = [0];
      for (const one of definition.steps)
        positions.push((positions.at(-1) ?? 0) + flattenWorkflowSteps({ steps: [one] }).length);
      this.positions.set(definition, positions);
    }
    const own = positions[step] ?? 0;
    const parent = record.parent && view.get('invocation', record.parent.invocation);
    const outer = parent && resolveInvocation(view, parent, this.deps.definition);
    if (!record.parent || !outer) return { root: record, position: own };
    const { root, position } = this.locate(outer, record.parent.step);
    return { root, position: position + 1 + own };
  }

  private linesOf(
    tool: Tool,
    given: JsonObject,
    builds: readonly string[],
    context: ToolParameterDataLookup,
  ): RequiredDataTableRow[] {
    const { toolbox, tables } = this.deps;
    const { jobs, errors } = toolbox.expand(tool, given, context, { isWorkflowStep: true, keepsInvalid: true });
    const state = jobs[0]?.state ?? given;
    // An option that depends on data fails validation until that data exists, so include the rejected table entries
    // too.
    const lines = [
      ...getSelectedTableRows(tool, state, tables),
      ...getDataTableRowsOfInvalidInputs(tool, given, errors, tables),
    ];
    transformToolStateValues(asLoadedTool(tool).inputs, state, (parameter) => {
      const table = parameter.dynamic?.depends.length ? getSelectParameterDataTableName(parameter) : undefined;
      if (table !== undefined && !lines.some((line) => line.table === table))
        lines.push(...findMatchingTableRows(tables, table, builds));
    });
    return dedupeTableRows([...lines, ...predictTableRowsReadByTemplates(tool, state, builds, tables)]);
  }
}
