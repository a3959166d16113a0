/** Runs one step whose inputs are known: from the workflow's definition to jobs, or to an invocation within this one. */

import type { Draft, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, InvocationInput } from '../../../protocol/account/records.js';
import { contentOf } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { datasetsIn } from '../../data/collections/places.js';
import type { JobService, Submission } from '../../jobs/job.js';
import type { JobNotices } from '../../jobs/notices.js';
import { doneBefore } from '../../jobs/submit/job-cache.js';
import { notMadeYet } from '../../jobs/submit/submission.js';
import { toolContext } from '../../jobs/submit/tool-context.js';
import { planInTurns } from '../../jobs/submit/tool-run.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import { parseJson } from '../../toolbox/parameters/data-reference.js';
import { installHint } from '../../toolbox/shed/names.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import type { Isolate } from '../../toolbox/user-tool/evaluation.js';
import { ownTool } from '../../toolbox/user-tool/user-tools.js';
import type { StepTool, WorkflowStep } from '../definition.js';
import { toolOfStep } from '../step-model.js';
import { withActions } from './actions.js';
import { emptyOutputs } from './empty-run.js';
import { invocationErrors } from './errors.js';
import { leftOut, NULL_TEXT } from './known-ends.js';
import type { Connected } from './next.js';
import { partsFor } from './parts.js';
import { type Invocation, innerId, jobId, replacementsOf } from './progress.js';
import { drop, isData, parameterAt, stepState } from './step-state.js';
import { isWanted, StepFailure } from './when.js';

export interface StepRunDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  jobs: Pick<JobService, 'submit'>;
  toolbox: Pick<Toolbox, 'tool' | 'ofUser' | 'expand' | 'outputPlan'>;
  blobs: Pick<BlobStore, 'path' | 'has' | 'read' | 'put'>;
  /** For `when`. */
  isolate: Isolate;
  bringBlob: (account: string, blob: string, signal: AbortSignal) => Promise<void>;
  tables: Pick<DataTables, 'table'>;
  clock: Pick<Clock, 'now'>;
  /** For steps that send e-mail when they have ended. */
  notices: Pick<JobNotices, 'drafts'>;
}

/** A value that a tool writes is short. */
const VALUE_BYTES_MAX = 1024 * 1024;

/** Undefined: it is not here. */
export function toolOf(toolbox: Pick<Toolbox, 'tool' | 'ofUser'>, view: AccountView, tool: StepTool): Tool | undefined {
  return toolOfStep({ tool }, { toolbox, ownTool: (uuid) => ownTool(toolbox, view, uuid) }).tool;
}

export class StepRun {
  constructor(private readonly deps: StepRunDeps) {}

  /** Accepted (fsynced) when it resolves. Errors: those of the jobs, and `invocations/cannot-run` for what no tool takes. */
  async tool(invocation: Invocation, step: number, connected: Connected, signal: AbortSignal): Promise<void> {
    const { view, record, definition } = invocation;
    const found = definition.steps[step];
    const tool = found?.tool && toolOf(this.deps.toolbox, view, found.tool);
    if (found === undefined || tool === undefined) {
      const tools = found?.tool?.id ?? String(step);
      throw invocationErrors('tools-missing', { tools, install: installHint([tools]) });
    }
    const values = await this.withValues(view, tool, connected, signal);
    const said = record.parameters?.[step] ?? {};
    const state = stepState(found.state, said, values, tool.inputs, partsFor(invocation, step));
    const context = toolContext(view, record.history, this.deps);
    let plan = await planInTurns(this.deps.toolbox, tool, state, context);
    if ('errors' in plan && record.corrected) {
      const own = Object.keys(plan.errors).filter((path) => !Object.hasOwn(said, path) && !values.has(path));
      for (const path of own) drop(state, path);
      plan = await planInTurns(this.deps.toolbox, tool, state, context);
    }
    if ('errors' in plan) {
      // Whether it runs does not depend on whether it could: what it lacks may be why it is left out.
      if (await this.isLeftOut(invocation, step, { tool, state, connected }, signal)) {
        const submission = leftOut(withAllOutputs(tool, found.state, record.history), await this.nullBlob());
        await this.deps.jobs.submit(view.account, [submission], [], { jobs: [jobId(record.id, step, 0)], drafts: [] });
        return;
      }
      const reasons = Object.entries(plan.errors).map(([path, reason]) => `${path}: ${reason}`);
      const refused = reasons.join(' ').replace(/\.$/, '');
      throw invocationErrors('cannot-run', { reason: `${tool.name} does not take what it got. ${refused}` });
    }
    const named = withActions(plan, found.actions, {
      replacements: replacementsOf(invocation),
      inputName: (path, job) => nameOf(view, job?.inputs[path]?.[0]) ?? nameOf(view, connected.get(path)?.[0]),
    });
    const { implicit } = named;
    if (named.submissions.length === 0) {
      const place = { invocation: record.id, step, history: record.history, now: this.deps.clock.now() };
      await this.deps.log.append(view.account, (now) =>
        notMadeYet(now, emptyOutputs(implicit, { ...place, hid: now.nextHid(record.history) })),
      );
      return;
    }
    const wanted = await this.wantedOf(invocation, step, tool, named.submissions, connected, signal);
    const submissions = record.useCached ? await doneBefore(view, wanted) : wanted;
    const jobs = submissions.map((_, number) => jobId(record.id, step, number));
    const isPlain = submissions.length === 1 && implicit.length === 0;
    const progress = { jobs: jobs.length, implicit: implicit.map(({ output }) => output) };
    const drafts: Draft[] = isPlain
      ? []
      : [{ type: 'invocation.advanced', payload: { id: record.id, steps: { [step]: progress } } }];
    if (found.actions.some(({ type }) => type === 'EmailAction')) {
      drafts.push(...(await this.deps.notices.drafts(view.account, jobs)));
    }
    await this.deps.jobs.submit(view.account, submissions, implicit, { jobs, drafts });
  }

  /** Whether a step that no job can be planned for is left out anyway. */
  private async isLeftOut(
    { view, record, definition }: Invocation,
    step: number,
    { tool, state, connected }: { tool: Tool; state: JsonObject; connected: Connected },
    signal: AbortSignal,
  ): Promise<boolean> {
    const when = definition.steps[step]?.when;
    if (record.skipped || when === undefined) return record.skipped ?? false;
    const inputs = { ...state };
    for (const { path, partFor } of besideOf(view, tool, connected)) {
      inputs[path] = await this.plainValue(view, partFor(0), signal);
    }
    return !(await isWanted(this.deps.isolate, when, inputs, step));
  }

  /** Each job with the word that it is left out, where `when` is false for what it gets. */
  private async wantedOf(
    { view, record, definition }: Invocation,
    step: number,
    tool: Tool,
    submissions: Submission[],
    connected: Connected,
    signal: AbortSignal,
  ): Promise<Submission[]> {
    const { when } = definition.steps[step] as WorkflowStep;
    if (when === undefined && !record.skipped) return submissions;
    const beside = besideOf(view, tool, connected);
    const decided: Submission[] = [];
    let nothing: string | undefined;
    for (const [number, submission] of submissions.entries()) {
      const inputs: JsonObject = { ...submission.state };
      for (const { path, partFor } of beside) inputs[path] = await this.plainValue(view, partFor(number), signal);
      const isRun = !record.skipped && when !== undefined && (await isWanted(this.deps.isolate, when, inputs, step));
      if (isRun) {
        decided.push(submission);
        continue;
      }
      nothing ??= await this.nullBlob();
      decided.push(leftOut(submission, nothing));
    }
    return decided;
  }

  private async plainValue(
    view: AccountView,
    value: InvocationInput | undefined,
    signal: AbortSignal,
  ): Promise<JsonValue> {
    if (value === undefined) return null;
    return value.kind === 'value' ? value.value : this.valueIn(view, value.id, signal);
  }

  private async nullBlob(): Promise<string> {
    async function* bytes() {
      yield Buffer.from(NULL_TEXT);
    }
    return (await this.deps.blobs.put(bytes())).blob;
  }

  /** An invocation of its own, which has the inputs that this one has for it. */
  async subworkflow(
    { view, record, definition }: Invocation,
    step: number,
    connected: Connected,
    signal: AbortSignal,
  ): Promise<string> {
    const found = definition.steps[step];
    const isSkipped = record.skipped || !(await this.isSubworkflowWanted(view, found, step, connected, signal));
    const inputs: { [index: string]: JsonObject } = {};
    for (const { input, inner } of found?.connections ?? []) {
      const [value] = connected.get(input) ?? [];
      if (inner !== undefined && value !== undefined) inputs[inner] = value as JsonObject;
    }
    const parameters = innerParameters(record.parameters?.[step] ?? {});
    const id = innerId(record.id, step);
    const { workflow, version, history, replacements, useCached, corrected } = record;
    const payload: JsonObject = {
      ...{ id, createdAt: this.deps.clock.now(), workflow, version, history, inputs, parameters },
      ...(replacements ? { replacements } : {}),
      ...(useCached ? { useCached } : {}),
      ...(corrected ? { corrected } : {}),
      ...(isSkipped ? { skipped: true } : {}),
      parent: { invocation: record.id, step },
    };
    await this.deps.log.append(view.account, (before) =>
      before.get('invocation', id) ? [] : [{ type: 'invocation.created', payload }],
    );
    return id;
  }

  /** The condition must say the same for every part of a list: what is within runs as a whole, or not at all. */
  private async isSubworkflowWanted(
    view: AccountView,
    found: WorkflowStep | undefined,
    step: number,
    connected: Connected,
    signal: AbortSignal,
  ): Promise<boolean> {
    if (found?.when === undefined) return true;
    const inner = new Set(found.connections.flatMap((one) => (one.inner === undefined ? [] : [one.input])));
    const given: JsonObject = {};
    const lists: { path: string; datasets: string[] }[] = [];
    for (const [path, [value]] of connected) {
      const collection = value?.kind === 'collection' ? view.get('collection', value.id) : undefined;
      if (collection && !inner.has(path)) {
        lists.push({ path, datasets: [...datasetsIn(view, collection)].map(({ id }) => id) });
      } else
        given[path] =
          value?.kind === 'value' || !inner.has(path) ? await this.plainValue(view, value, signal) : { ...value };
    }
    const said = new Set<boolean>();
    for (let part = 0; part < Math.max(1, ...lists.map(({ datasets }) => datasets.length)); part += 1) {
      for (const { path, datasets } of lists) {
        const dataset = datasets[part];
        given[path] = dataset === undefined ? null : await this.valueIn(view, dataset, signal);
      }
      said.add(await isWanted(this.deps.isolate, found.when, given, step));
    }
    if (said.size === 1) return said.has(true);
    const details =
      '"when" is true for some elements and false for others, and a subworkflow runs for all or none. Give its steps the condition';
    throw new StepFailure({ reason: 'expression_evaluation_failed', workflow_step_id: step, details });
  }

  /** Whether the parameter takes no dataset, so that what one holds is read for it. */
  takesValue(invocation: Invocation, step: number): (path: string) => boolean {
    const found = invocation.definition.steps[step];
    const tool = found?.tool && toolOf(this.deps.toolbox, invocation.view, found.tool);
    if (tool === undefined) {
      // What a subworkflow gets beside its inputs is for its `when`.
      const inner = new Set(found?.connections.flatMap((one) => (one.inner === undefined ? [] : [one.input])));
      return (path) => found?.type === 'subworkflow' && !inner.has(path);
    }
    return (path) => {
      const parameter = parameterAt(tool.inputs, path);
      return parameter === undefined || !isData(parameter);
    };
  }

  private async withValues(
    view: AccountView,
    tool: Tool,
    connected: Connected,
    signal: AbortSignal,
  ): Promise<Connected> {
    const read: Connected = new Map();
    for (const [path, values] of connected) {
      const parameter = parameterAt(tool.inputs, path);
      if (parameter === undefined || isData(parameter)) {
        read.set(path, values);
        continue;
      }
      const plain: InvocationInput[] = [];
      for (const one of values) {
        plain.push(one.kind === 'dataset' ? { kind: 'value', value: await this.valueIn(view, one.id, signal) } : one);
      }
      read.set(path, plain);
    }
    return read;
  }

  /** What a tool has written as a value: JSON, or the text. */
  private async valueIn(view: AccountView, dataset: string, signal: AbortSignal): Promise<JsonValue> {
    const record = view.get('dataset', dataset);
    const blob = record && contentOf(view, record)?.files.find(({ role }) => role === 'primary')?.blob;
    if (record === undefined || blob === undefined) return null;
    const { blobs, bringBlob } = this.deps;
    if (!blobs.has(blob)) await bringBlob(view.account, blob, signal);
    const chunks: Uint8Array[] = [];
    let length = 0;
    for await (const chunk of blobs.read(blob)) {
      chunks.push(chunk);
      length += chunk.length;
      if (length > VALUE_BYTES_MAX) {
        throw invocationErrors('cannot-run', { reason: `${record.name} is too long for the value of a parameter` });
      }
    }
    const text = Buffer.concat(chunks).toString('utf8');
    return parseJson(text) ?? text.trimEnd();
  }
}

/** What a step gets for its condition alone. */
function besideOf(view: AccountView, tool: Tool, connected: Connected) {
  return [...connected]
    .filter(([path]) => parameterAt(tool.inputs, path) === undefined)
    .map(([path, [value]]) => ({ path, partFor: partsOf(view, value) }));
}

/** Which of them the tool would have made is not known without its inputs. */
function withAllOutputs(tool: Tool, state: JsonObject, history: string): Submission {
  const of = (kind: 'data' | 'collection') =>
    tool.outputs
      .filter((output) => output.kind === kind)
      .map(({ name, label }) => ({ name, label: label?.includes('$') === false ? label : tool.name }));
  const collections = of('collection');
  return {
    ...{ tool: tool.id, toolVersion: tool.version, history, state, inputs: {} },
    outputs: of('data').map((output) => ({ ...output, extension: 'data', hidden: true })),
    ...(collections.length === 0
      ? {}
      : {
          collections: collections.map((one) => ({ ...one, collectionType: 'list', hidden: true, discovered: true })),
        }),
  };
}

/** What each job gets, by its number: of a collection the element in that place, of everything else the whole. */
function partsOf(
  view: AccountView,
  value: InvocationInput | undefined,
): (number: number) => InvocationInput | undefined {
  const collection = value?.kind === 'collection' ? view.get('collection', value.id) : undefined;
  if (collection === undefined) return () => value;
  const datasets = [...datasetsIn(view, collection)];
  return (number) => {
    const dataset = datasets[number];
    return dataset && { kind: 'dataset', id: dataset.id };
  };
}

function nameOf(view: AccountView, input: InvocationInput | undefined): string | undefined {
  return input === undefined || input.kind === 'value' ? undefined : view.get(input.kind, input.id)?.name;
}

/** `1|lines` is the parameter `lines` of the second step within. */
export function innerParameters(said: JsonObject): JsonObject {
  const inner: { [step: string]: { [path: string]: JsonValue } } = {};
  for (const [key, value] of Object.entries(said)) {
    const [, step, path] = /^(\d+)\|(.+)$/.exec(key) ?? [];
    if (step === undefined || path === undefined) continue;
    inner[step] ??= {};
    inner[step][path] = value;
  }
  return inner;
}
