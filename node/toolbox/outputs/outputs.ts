/**
 * This folder parses and plans tool outputs. This file determines a job's outputs, labels and datatypes before it runs.
 */

import type { JsonObject } from '../../../protocol/account/entry.js';
import { getMergedMetadata } from '../../../protocol/account/records.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { PythonInterpreterStepBudget } from '../cheetah/pattern.js';
import { type CompiledCheetahTemplate, str, TemplateError, type TemplateRenderOptions } from '../cheetah/template.js';
import type { PyValue } from '../cheetah/values.js';
import { isTruthy } from '../cheetah/values.js';
import { getEffectiveExtension } from '../dataset-attributes.js';
import { translateTemplateErrors } from '../errors.js';
import type { CompiledToolOutputDefinition, LoadedTool } from '../loaded.js';
import { passThroughParameterSanitizer } from '../parameters/sanitizer.js';
import { runOutputHooks } from '../rendering/code-hooks.js';
import {
  buildTemplateVariables,
  findInputGenomeBuild,
  findKnownBuild,
  resolveJobDatasets,
} from '../rendering/names.js';
import {
  type DatatypeMatcher,
  jsonToPyValue,
  TemplateInputDataset,
  TemplateToolObject,
} from '../rendering/template-values.js';
import type {
  DatasetDiscoveryRule,
  ExpandedJobParameters,
  JobOutputPlan,
  PlannedJobOutputDataset,
  ToolInputDataset,
  ToolParameterDataLookup,
} from '../tool.js';
import { fillOutputLabel } from '../user-tool/output-label.js';
import { runOutputActions, type ToolOutputActionsResult } from './output-actions.js';
import { findInputCollectionForOutput, findInputDatasetForOutput } from './output-source.js';

export interface ToolOutputPlanDeps {
  context: ToolParameterDataLookup;
  accepts: DatatypeMatcher;
  log: Logger;
  edamFormat?: (extension: string) => string | undefined;
}

const LABEL_CHARS_MAX = 1024;
const PAIR = ['forward', 'reverse'];

/**
 * Step limits for one label, filter or action (tens of milliseconds) and for all of a job's. They are rendered during a
 * request and block the event loop.
 */
const STEPS_MAX = 100_000;
const JOB_STEPS_MAX = 400_000;

/** Returns Galaxy's output name for an element of an output collection. */
export function getElementOutputName(collection: string, identifiers: readonly string[]): string {
  return [collection, ...identifiers].join('|__part__|');
}

export function planOutputs(tool: LoadedTool, job: ExpandedJobParameters, deps: ToolOutputPlanDeps): JobOutputPlan {
  const planner = new Planner(tool, job, deps);
  const plan: JobOutputPlan = { outputs: [], collections: [] };
  for (const output of tool.outputs) {
    if (!planner.keeps(output)) continue;
    if (output.kind === 'collection') planner.collection(output, plan);
    else plan.outputs.push(planner.data(output));
  }
  runOutputHooks(tool, job, deps, plan.outputs);
  return plan;
}

/** A planned output without its label, which is costly to render and not needed for collection elements. */
type Unlabelled = Omit<PlannedJobOutputDataset, 'label'>;

class Planner {
  private readonly labelNames: () => Map<string, PyValue>;
  private readonly filterNames: () => Map<string, PyValue>;
  /** The genome build of the first input that has one, which outputs inherit by default. */
  private readonly genomeBuild: string | undefined;
  private readonly bounds: TemplateRenderOptions = {
    stepsMax: STEPS_MAX,
    effort: new PythonInterpreterStepBudget(JOB_STEPS_MAX),
  };

  constructor(
    private readonly tool: LoadedTool,
    private readonly job: ExpandedJobParameters,
    private readonly deps: ToolOutputPlanDeps,
  ) {
    const names = (purpose: 'label' | 'filter') =>
      buildTemplateVariables(tool, job, deps, { purpose, inputPath: () => '' });
    this.labelNames = once(() => names('label'));
    this.filterNames = once(() => names('filter'));
    this.genomeBuild = findInputGenomeBuild(job, deps.context);
  }

  /**
   * Whether the output's `<filter>` expressions allow it. As in Galaxy, a filter that throws counts as true: a missing
   * output is worse than an empty one.
   */
  keeps(output: CompiledToolOutputDefinition, name = output.name): boolean {
    const { recordedOutputs } = this.deps.context;
    const isKept = output.filterExpressions.every((filter) => {
      if (recordedOutputs) return recordedOutputs.has(name);
      try {
        return isTruthy(filter.evaluate(this.filterNames(), this.bounds));
      } catch (error) {
        rethrowLimitError(error);
        this.deps.log.debug({ tool: this.tool.id, output: output.name, error }, 'failed to evaluate an output filter');
        return true;
      }
    });
    if (isKept && output.refusal) throw output.refusal;
    return isKept;
  }

  data(output: CompiledToolOutputDefinition): PlannedJobOutputDataset {
    const { own } = this.resolveAttributes(output);
    const discover = output.discover.map((rule) => this.rule(rule, output));
    return { ...own, label: this.label(output), ...(discover.length > 0 ? { discover } : {}) };
  }

  /**
   * Resolves an output's attributes once, because that is costly. `inheriting` derives them for an element that
   * inherits from an input dataset.
   */
  private resolveAttributes(output: CompiledToolOutputDefinition): {
    own: Unlabelled;
    inheriting(dataset: ToolInputDataset, otherBuild: string | undefined): Unlabelled;
  } {
    const changed = this.changedFormat(output);
    const extension = changed ?? this.baseFormat(output);
    const set = this.actions(output, extension);
    const format = set.format ?? changed;
    const metadata = { ...this.intervalColumns(output, format ?? extension), ...set.metadata };
    const own = {
      name: output.name,
      extension: format ?? extension,
      hidden: output.hidden,
      fromWorkDir: output.fromWorkDir,
      genomeBuild: set.genomeBuild ?? this.build(output),
      metadata: Object.keys(metadata).length > 0 ? metadata : undefined,
      precreateFolder: output.precreateFolder || undefined,
    };
    return {
      own,
      inheriting: (dataset, otherBuild) => ({
        ...own,
        extension: format ?? getEffectiveExtension(dataset),
        genomeBuild: set.genomeBuild ?? findKnownBuild([dataset]) ?? otherBuild,
      }),
    };
  }

  collection(output: CompiledToolOutputDefinition, plan: JobOutputPlan): void {
    const { context } = this.deps;
    const like =
      output.structuredLike === undefined
        ? undefined
        : findInputCollectionForOutput(output.structuredLike, this.job, context);
    const typeFrom =
      output.typeSource === undefined ? like : findInputCollectionForOutput(output.typeSource, this.job, context);
    const label = this.label(output);
    const extension = this.changedFormat(output) ?? this.baseFormat(output);
    plan.collections.push({
      name: output.name,
      label,
      collectionType: output.collectionType ?? typeFrom?.collectionType ?? 'list',
      hidden: output.hidden,
      extension,
      genomeBuild: this.build(output),
      discover: output.discover.map((rule) => this.rule(rule, output)),
    });
    const part = (identifiers: string[], planned: Unlabelled): PlannedJobOutputDataset => ({
      ...planned,
      name: getElementOutputName(output.name, identifiers),
      label: identifiers.at(-1) ?? planned.name,
      hidden: true,
      element: { collection: output.name, identifiers },
    });
    for (const element of output.elements) {
      if (this.keeps(element, getElementOutputName(output.name, [element.name])))
        plan.outputs.push(part([element.name], this.data(element)));
    }
    const leaves = like?.leaves ?? [];
    const isPair = output.elements.length === 0 && output.discover.length === 0 && output.collectionType === 'paired';
    if (leaves.length === 0 && !isPair) return;
    const { own, inheriting } = this.resolveAttributes(output);
    // A paired collection always has two elements, even if the wrapper does not declare them.
    if (leaves.length === 0) for (const one of PAIR) plan.outputs.push(part([one], own));
    // An element without a build may take that of another input, such as a reference, but not that of another sample.
    const samples = new Set(leaves.map(({ dataset }) => dataset.record.id));
    const otherBuild = findKnownBuild(
      resolveJobDatasets(this.job, context).filter(({ record }) => !samples.has(record.id)),
    );
    for (const { identifiers, dataset } of leaves) {
      const planned = part(identifiers, output.inheritFormat ? inheriting(dataset, otherBuild) : own);
      plan.outputs.push({ ...planned, counterpart: dataset.record.id });
    }
  }

  private rule(rule: DatasetDiscoveryRule, output: CompiledToolOutputDefinition): DatasetDiscoveryRule {
    const build = rule.genomeBuild ?? this.build(output);
    return {
      ...rule,
      format: this.discoveredFormat(rule, output),
      ...(build === undefined ? {} : { genomeBuild: build }),
    };
  }

  /**
   * Returns the datatype of discovered datasets. It defaults to the output's datatype, which may come from an input.
   */
  private discoveredFormat({ format }: DatasetDiscoveryRule, output: CompiledToolOutputDefinition): string {
    if (format === 'input') return this.firstFormat();
    if (format !== output.format) return format;
    const { structuredLike } = output;
    const isLike = output.inheritFormat && structuredLike !== undefined && output.formatSource === undefined;
    const like = isLike
      ? findInputCollectionForOutput(structuredLike, this.job, this.deps.context)?.leaves[0]
      : undefined;
    return like ? getEffectiveExtension(like.dataset) : this.baseFormat(output);
  }

  private actions(output: CompiledToolOutputDefinition, extension: string): ToolOutputActionsResult {
    const { context, accepts, log } = this.deps;
    try {
      const facts = { job: this.job, context, accepts, bounds: this.bounds, output: { name: output.name, extension } };
      return runOutputActions(output.actions, facts, this.labelNames);
    } catch (error) {
      rethrowLimitError(error);
      log.debug({ tool: this.tool.id, output: output.name, error }, 'failed to run output actions');
      return { format: undefined, genomeBuild: undefined, metadata: {} };
    }
  }

  private label({ labelTemplate, label: written }: CompiledToolOutputDefinition): string {
    // Only in labels does the tool hide a parameter of that name.
    const names = new Map(this.labelNames()).set('tool', new TemplateToolObject(this.tool));
    const on = names.get('on_string');
    const plain = on === '' ? this.tool.name : `${this.tool.name} on ${String(on)}`;
    const label = labelTemplate
      ? translateTemplateErrors(false, () => labelTemplate.render(names, this.bounds)).trim()
      : fillOutputLabel(written ?? '', this.job, this.deps.context, String(on).replaceAll('data ', 'dataset ')).trim();
    return (label || plain).slice(0, LABEL_CHARS_MAX);
  }

  /** Returns the datatype of the first `change_format` rule that matches, if any. */
  private changedFormat({ formatChanges }: CompiledToolOutputDefinition): string | undefined {
    return formatChanges.find((change) => {
      if ('input' in change) return this.textOf(change.input) === change.value;
      const dataset = findInputDatasetForOutput(change.dataset, this.job, this.deps.context);
      if (!dataset) return false;
      const own = new TemplateInputDataset(
        dataset,
        '',
        undefined,
        this.deps.accepts,
        passThroughParameterSanitizer,
      ).attribute(change.attribute);
      const stored = getMergedMetadata(dataset.content, dataset.record)[change.attribute];
      return [own, stored === undefined ? undefined : jsonToPyValue(stored)].some(
        (value) => value !== undefined && str(value) === change.value,
      );
    })?.format;
  }

  /**
   * Renders a `change_format` input. Undefined if it uses a parameter of an inactive case; Galaxy then skips the rule
   * too.
   */
  private textOf(input: CompiledCheetahTemplate): string | undefined {
    try {
      return input.render(this.labelNames(), this.bounds);
    } catch (error) {
      rethrowLimitError(error);
      if (!(error instanceof TemplateError)) throw error;
      return undefined;
    }
  }

  private baseFormat(output: CompiledToolOutputDefinition): string {
    const { context } = this.deps;
    const source =
      output.formatSource === undefined ? undefined : findInputDatasetForOutput(output.formatSource, this.job, context);
    if (source) return getEffectiveExtension(source);
    return output.format === 'input' ? this.firstFormat() : output.format;
  }

  private firstFormat(): string {
    const [first] = resolveJobDatasets(this.job, this.deps.context);
    return first ? getEffectiveExtension(first) : 'data';
  }

  /**
   * Copies an interval output's column assignments from its metadata source, since the content does not reveal them.
   */
  private intervalColumns({ metadataSource }: CompiledToolOutputDefinition, extension: string): JsonObject {
    const source =
      extension === 'interval' &&
      metadataSource &&
      findInputDatasetForOutput(metadataSource, this.job, this.deps.context);
    if (!source || !this.deps.accepts(['interval'], getEffectiveExtension(source))) return {};
    const known = Object.entries(getMergedMetadata(source.content, source.record));
    return Object.fromEntries(known.filter(([name, column]) => name.endsWith('Col') && column));
  }

  private build(output: CompiledToolOutputDefinition): string | undefined {
    const { metadataSource } = output;
    const source = metadataSource && findInputDatasetForOutput(metadataSource, this.job, this.deps.context);
    return findKnownBuild(source ? [source] : []) ?? this.genomeBuild;
  }
}

/**
 * Rethrows template limit errors to reject the request, since every further job would be as slow. Ignores other errors.
 */
function rethrowLimitError(error: unknown): void {
  if (!(error instanceof TemplateError) || error.fault !== 'limit') return;
  translateTemplateErrors(false, () => {
    throw error;
  });
}

function once<T>(make: () => T): () => T {
  let cached: { value: T } | undefined;
  return () => {
    cached ??= { value: make() };
    return cached.value;
  };
}
