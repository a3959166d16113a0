/** Runs of workflows as their owner sees them: begun, looked at, answered after a pause, cancelled. */

import { draftOf, type EntryPayload } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, InvocationInput, InvocationRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Into } from '../../data/model-store/import.js';
import type { ReadStore } from '../../data/model-store/read.js';
import { withDefaultAccess } from '../../data/sharing/restrictions.js';
import type { WorkflowDefinition } from '../definition.js';
import { invocationErrors } from './errors.js';
import { type KeptWorkflow, runDrafts } from './import.js';
import { type Invocation, invocationOf, withInner } from './progress.js';

export interface InvocationsDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  definition: (view: AccountView, version: string) => WorkflowDefinition;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
}

/** What is run, with everything checked. */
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
  /** Values that a tool no longer takes give way to its defaults. */
  isCorrected?: boolean;
  /** Some step wants what only the steps needed to be deleted at the end. */
  isTidy?: boolean;
  /** Its owner wants to be told of its end. */
  isTold?: boolean;
}

export class Invocations {
  constructor(private readonly deps: InvocationsDeps) {}

  /** Accepted (fsynced) when it resolves; the first steps start after that. `before`: what goes into the log with them. */
  async create(
    account: string,
    given: readonly NewInvocation[],
    before: readonly Draft[] = [],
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
        ...one
      }): EntryPayload<'invocation.created'> => ({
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
    const drafts = created.map((one) => draftOf('invocation.created', one));
    // The scheduler sees the entries.
    const { view } = await log.append(account, () => [...before, ...drafts]);
    return created.map(({ id }) => view.get('invocation', id) as InvocationRecord);
  }

  /**
   * What a model store says of invocations, with all that they read and made, into a history that is there. `keep`: where
   * their workflows are. Errors: `histories/bad-archive`, those of `readWorkflow`.
   */
  async importStore(
    account: string,
    history: string,
    store: ReadStore,
    {
      keep,
      ...said
    }: Pick<Into, 'node' | 'discarded'> & {
      keep(view: AccountView, definition: WorkflowDefinition): KeptWorkflow;
    },
  ): Promise<InvocationRecord[]> {
    const { ids, clock, log } = this.deps;
    let made: string[] = [];
    const { view } = await log.append(account, (before) => {
      const place = { history, now: clock.now(), nextId: () => ids.next(), firstHid: before.nextHid(history) };
      const planned = runDrafts(store, { ...said, ...place }, (definition) => keep(before, definition));
      made = planned.invocations;
      return planned.drafts.map((draft) => withDefaultAccess(draft, before.get('history', history)?.newAccess));
    });
    return made.flatMap((id) => view.get('invocation', id) ?? []);
  }

  /** Errors: `invocations/not-found`. */
  get(view: AccountView, id: string): Invocation {
    const record = view.get('invocation', id);
    const found = record && invocationOf(view, record, this.deps.definition);
    if (found === undefined) throw invocationErrors('not-found', { what: 'invocation', id });
    return found;
  }

  /** Newest first, without those of subworkflows unless they are wanted. */
  list(view: AccountView, options: { nested?: boolean } = {}): InvocationRecord[] {
    const all = [...view.list('invocation')].reverse();
    return options.nested ? all : all.filter(({ parent }) => parent === undefined);
  }

  /** Errors: `invocations/not-found`, `invocations/not-paused`. */
  async review(account: string, id: string, step: number, isGoingOn: boolean): Promise<void> {
    await this.deps.log.append(account, (view) => {
      const { record, definition } = this.get(view, id);
      if (definition.steps[step]?.type !== 'pause' || record.ended)
        throw invocationErrors('not-paused', { step: step + 1 });
      return [{ type: 'invocation.reviewed', payload: { id, reviews: { [step]: isGoingOn } } }];
    });
  }

  /**
   * No further step is started, and the scheduler, which sees the entries, has its jobs ended with all their processes.
   * As in Galaxy one whose jobs have all ended can be cancelled too: who asks has seen it under way. Errors:
   * `invocations/not-found`.
   */
  async cancel(account: string, id: string): Promise<void> {
    const { log, clock } = this.deps;
    await log.append(account, (before) => {
      const invocation = this.get(before, id);
      if (invocation.record.ended?.state === 'cancelled') return [];
      const ended = { state: 'cancelled', endedAt: clock.now(), messages: [{ reason: 'user_request' }] };
      return withInner(invocation).map(({ record }) => ({
        type: 'invocation.ended',
        payload: { id: record.id, ...ended },
      }));
    });
  }
}
