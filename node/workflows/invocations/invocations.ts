/**
 * This folder runs workflows: it validates run requests, schedules their steps and reports their progress. This file is
 * the service that creates, reads, imports, shares, reviews, revises and cancels invocations.
 */

import { createDraftEntry, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { listRecordGroup, loadRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { AccountView, InvocationInput, InvocationRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { BulkAccountLogWriter } from '../../data/bulk/changes.js';
import { requireMutableHistory } from '../../data/histories/mutable.js';
import type { ModelStoreImportTarget } from '../../data/model-store/import.js';
import type { ParsedModelStore } from '../../data/model-store/read.js';
import { withArchiveAccess } from '../../data/sharing/derivation.js';
import { buildRunSharingDrafts, findShareableRun } from '../../data/sharing/invocation-links.js';
import type { WorkflowDefinition } from '../definition.js';
import { isSupersededInvocation } from '../revisions/earlier-plans.js';
import type { DatatypeCheck } from '../revisions/revised-inputs.js';
import { generateRevision, type SampleChangeRequest } from '../revisions/revision.js';
import { invocationErrors } from './errors.js';
import { generateInvocationImport, type WorkflowVersionRefWithDrafts } from './import.js';
import {
  flattenInvocations,
  getInvocationStepId,
  type ResolvedWorkflowInvocation,
  resolveInvocation,
} from './progress.js';

const BY_WORKFLOW: RecordGrouping<'invocation'> = {
  kind: 'invocation',
  keyOf: ({ workflow, parent }) => (parent === undefined ? workflow : undefined),
};
export const BY_REFERENCE: RecordGrouping<'invocation'> = {
  kind: 'invocation',
  keyOf: ({ history, workflow, version }) => [history, workflow, version],
};
const BY_STEP: RecordGrouping<'invocation'> = {
  kind: 'invocation',
  keyOf: (record) =>
    Object.keys({ ...record.inputs, ...record.steps }).map((step) => getInvocationStepId(record, Number(step))),
};

export interface InvocationsDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'acceptsLongEntries'>;
  changes: Pick<BulkAccountLogWriter, 'write'>;
  definition: (view: AccountView, version: string) => WorkflowDefinition;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
}

/** A fully validated request to run a workflow. */
export interface NewInvocation {
  workflow: string;
  version: string;
  history: string;
  inputs: { [step: string]: InvocationInput };
  parameters: { [step: string]: JsonObject };
  replacements: Record<string, string>;
  useCached: boolean;
  needs?: NonNullable<InvocationRecord['needs']>;
  fetched?: NonNullable<InvocationRecord['fetched']>;
  /** Whether stored values that a tool no longer accepts are replaced by its defaults. */
  isCorrected?: boolean;
  /** Whether a step requests that intermediate datasets be deleted when the invocation finishes. */
  isTidy?: boolean;
  keepsOnlyMarked?: true;
  /** Whether to notify the owner when the invocation finishes. */
  isTold?: boolean;
  /** Returns entries that must be written together with the invocation, such as the request for its export. */
  alongside?(invocation: string): DraftLogEntry[];
}

export class Invocations {
  constructor(private readonly deps: InvocationsDeps) {}

  /**
   * Creates invocations, and resolves once they are fsynced; scheduling starts afterwards. `before` is written in the
   * same append.
   */
  async create(
    account: string,
    given: readonly NewInvocation[],
    before: readonly DraftLogEntry[] = [],
  ): Promise<InvocationRecord[]> {
    const { ids, clock, log } = this.deps;
    const created = given.map(
      ({
        parameters,
        replacements,
        useCached,
        isCorrected,
        isTidy,
        isTold,
        alongside: _,
        ...one
      }): LogEntryPayload<'invocation.created'> => ({
        ...one,
        id: ids.next(),
        createdAt: clock.now(),
        ...(Object.keys(parameters).length > 0 ? { parameters } : {}),
        ...(Object.keys(replacements).length > 0 ? { replacements } : {}),
        ...(useCached ? { useCached } : {}),
        ...(isCorrected ? { corrected: true } : {}),
        ...(isTidy ? { tidy: true } : {}),
        ...(isTold ? { told: true } : {}),
      }),
    );
    const drafts = created.flatMap((one, index) => [
      createDraftEntry('invocation.created', one),
      ...(given[index]?.alongside?.(one.id) ?? []),
    ]);
    // The scheduler watches the account log, so it needs no separate notification.
    const { view } = await log.append(account, () => [...before, ...drafts]);
    return created.map(({ id }) => view.get('invocation', id) as InvocationRecord);
  }

  /**
   * Imports a model store's invocations, with their inputs and outputs, into an existing history. `keep` finds or
   * creates their workflows.
   * @throws `histories/bad-archive`, and the errors of `readWorkflow`
   */
  async importStore(
    account: string,
    history: string,
    store: ParsedModelStore,
    {
      keep,
      ...options
    }: Pick<ModelStoreImportTarget, 'node' | 'discarded'> & {
      keep(view: AccountView, definition: WorkflowDefinition): WorkflowVersionRefWithDrafts;
    },
  ): Promise<InvocationRecord[]> {
    const { ids, clock } = this.deps;
    const { acceptsLongEntries } = this.deps.log;
    let imported: string[] = [];
    const view = await this.deps.changes.write(account, {
      name: 'importing a workflow run',
      subject: { action: 'Importing a workflow run into', histories: [history] },
      numbersIn: history,
      *steps(before) {
        requireMutableHistory(before, history);
        const target = { history, now: clock.now(), nextId: () => ids.next(), firstHid: before.nextHid(history) };
        const access = before.get('history', history)?.newAccess;
        const drafts = generateInvocationImport(
          store,
          { ...options, ...target, access, acceptsLongEntries },
          (definition) => keep(before, definition),
        );
        imported = yield* withArchiveAccess(drafts, access);
      },
    });
    return imported.flatMap((id) => view.get('invocation', id) ?? []);
  }

  /**
   * Returns an invocation with its workflow definition.
   * @throws `invocations/not-found`
   */
  get(view: AccountView, id: string): ResolvedWorkflowInvocation {
    const record = view.get('invocation', id);
    const load = (_: AccountView, version: string) => {
      const definition = this.deps.definition(view, version);
      const shared = view.unfiltered && view.get('workflow', record?.workflow ?? '');
      // A stored version can have an annotation or tags that its owner replaced before sharing it.
      return shared ? { ...definition, annotation: shared.annotation ?? '', tags: shared.tags ?? [] } : definition;
    };
    const found = record && resolveInvocation(view, record, load);
    if (found === undefined) throw invocationErrors('not-found', { what: 'invocation', id });
    return found;
  }

  /**
   * Lists the account's invocations, or those `of` a history, workflow or version, newest first. Subworkflow invocations
   * are only included with `nested`.
   */
  list(view: AccountView, { nested, of }: { nested?: boolean; of?: string | undefined } = {}): InvocationRecord[] {
    const all = (of === undefined ? [...view.list('invocation')] : listRecordGroup(view, BY_REFERENCE, of)).reverse();
    return all.filter((record) => record.parent === undefined || (nested && !isSupersededInvocation(view, record)));
  }

  /** Lists a workflow's invocations, newest first, without those as a subworkflow. */
  listOfWorkflow(view: AccountView, workflow: string): InvocationRecord[] {
    return listRecordGroup(view, BY_WORKFLOW, workflow).reverse();
  }

  /** Lists the invocations with this step, newest first. It finds only given inputs and scheduled steps. */
  async listWithStep(view: AccountView, step: string): Promise<InvocationRecord[]> {
    return (await loadRecordGroup(view, BY_STEP, step, new EventLoopYielder('finding a step of a run'))).reverse();
  }

  /**
   * Shares the run that contains an invocation, with its history and workflow, and returns the secret of its link.
   * @throws `invocations/not-found`, `invocations/not-shareable`
   */
  async share(account: string, id: string, createSecret: () => string): Promise<string> {
    const findRun = (view: AccountView) => {
      const run = findShareableRun(view, this.get(view, id).record.id);
      if (run === undefined) throw invocationErrors('not-shareable');
      return run;
    };
    const { view } = await this.deps.log.append(account, (now) =>
      buildRunSharingDrafts(now, findRun(now), createSecret),
    );
    return findRun(view).root.linkSecret ?? '';
  }

  /**
   * Records the user's decision at a pause step: whether to continue the invocation.
   * @throws `invocations/not-found`, `invocations/not-paused`
   */
  async review(account: string, id: string, step: number, shouldContinue: boolean): Promise<void> {
    await this.deps.log.append(account, (view) => {
      const { record, definition } = this.get(view, id);
      if (definition.steps[step]?.type !== 'pause' || record.ended)
        throw invocationErrors('not-paused', { step: step + 1 });
      const revision = record.revision?.steps[step];
      return [
        createDraftEntry('invocation.reviewed', {
          id,
          reviews: { [step]: shouldContinue },
          ...(revision && { revision }),
        }),
      ];
    });
  }

  /**
   * Adds, replaces or leaves out samples, and resolves once that is fsynced. The scheduler then plans the affected steps
   * again. Changes of one run take turns, so each starts from the result of the one before.
   * @throws `invocations/not-found`, and the errors of `generateRevision`
   */
  async changeSamples(
    account: string,
    id: string,
    request: SampleChangeRequest,
    accepts: DatatypeCheck,
  ): Promise<void> {
    const { log, changes, ids, clock } = this.deps;
    const { history } = this.get(await log.view(account), id).record;
    await changes.write(account, {
      name: 'changing the samples of a run',
      subject: { action: 'Changing the samples of a run in', histories: [history] },
      numbersIn: history,
      steps: (view) => generateRevision(this.get(view, id), request, { id: ids.next(), now: clock.now(), accepts }),
    });
  }

  /**
   * Cancels an invocation: no further steps start, and the scheduler stops its jobs. As in Galaxy, this succeeds even
   * if all jobs have just finished.
   * @throws `invocations/not-found`
   */
  async cancel(account: string, id: string): Promise<void> {
    const { log, clock } = this.deps;
    await log.append(account, (before) => {
      const invocation = this.get(before, id);
      if (invocation.record.ended?.state === 'cancelled') return [];
      const ended = { state: 'cancelled', endedAt: clock.now(), messages: [{ reason: 'user_request' }] };
      return flattenInvocations(invocation).map(({ record }) => ({
        type: 'invocation.ended',
        payload: { id: record.id, ...ended },
      }));
    });
  }
}
