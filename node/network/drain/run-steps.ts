/**
 * Runs and journals the drain steps in order until a receipt is issued. A step can send the drain back to an earlier
 * one. A failing step is retried with backoff indefinitely.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { getJitteredBackoffMs } from '../../../protocol/runtime/waiting/backoff.js';
import type { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { NodeDrainStateStore, PersistedDrainState } from './journal.js';
import type { NodeDrainStep, NodeDrainStepContext, NodeDrainStepResult } from './step.js';
import type { DrainProgressTracker } from './view.js';

export interface DrainRunnerDeps {
  steps: readonly NodeDrainStep[];
  journal: NodeDrainStateStore;
  view: DrainProgressTracker;
  wakeup: WakeupSignal;
  /** Saves the receipt. The drain is complete when this resolves. */
  complete: (receipt: string) => Promise<void>;
  /** Undoes a rejected drain. If this throws, the drain waits and retries as for any other error. */
  refuse: () => Promise<void>;
  clock: Clock;
  random: Random;
  logger: Logger;
}

export type DrainRunResult = { receipt: string } | { refused: unknown };

/** Runs the drain steps until the drain completes or is rejected. Throws only if `signal` aborts. */
export async function runDrainSteps(deps: DrainRunnerDeps, signal: AbortSignal): Promise<DrainRunResult> {
  const { steps, view, wakeup, random, logger } = deps;
  let index = 0;
  let setbacks = 0;
  for (;;) {
    signal.throwIfAborted();
    const step = steps[index];
    if (step === undefined) throw new Error('the last drain step did not return a receipt');
    let problem: unknown;
    try {
      const result = await runStep(deps, step, signal);
      if (result === undefined) {
        index += 1;
        // Do not reset the backoff while the drain alternates between copying and verifying.
        if (view.notSafe === undefined) setbacks = 0;
        continue;
      }
      if ('receipt' in result) {
        await deps.complete(result.receipt);
        return result;
      }
      index = indexOf(steps, result.backTo);
    } catch (error) {
      signal.throwIfAborted();
      problem = error;
      if (getRecord(deps.journal).done.length === 0 && step.refuses?.(error)) {
        try {
          await deps.refuse();
          return { refused: error };
        } catch (failure) {
          problem = failure;
        }
      }
    }
    setbacks += 1;
    if (problem !== undefined) {
      const reason = describeError(problem);
      view.waitsFor(reason);
      logger.warn({ step: step.name, reason, setbacks }, 'drain step failed; will retry');
    }
    await wakeup.wait(signal, getJitteredBackoffMs(setbacks, random.float()));
  }
}

/** Reapplies the restrictions of the completed drain steps after a restart, before the node accepts connections. */
export async function reapplyDrainRestrictions(
  deps: Omit<DrainRunnerDeps, 'complete' | 'refuse' | 'random' | 'wakeup'>,
) {
  for (const step of deps.steps) {
    if (!getRecord(deps.journal).done.includes(step.name)) continue;
    await step.begin?.(createContext(deps, step, new AbortController().signal)).catch((error: unknown) => {
      // Only log the failure: the drain step runs again later, and is then retried until it succeeds.
      deps.logger.warn(
        { step: step.name, reason: describeError(error) },
        'failed to restore a drain step after the restart',
      );
    });
  }
}

async function runStep(deps: DrainRunnerDeps, step: NodeDrainStep, signal: AbortSignal): Promise<NodeDrainStepResult> {
  const { journal, view, clock, logger } = deps;
  const { name } = step;
  view.enter(step);
  if (getRecord(journal).begun[name] === undefined) {
    const now = clock.now();
    await journal.update((record) => ({
      ...requireRecord(record),
      begun: { ...requireRecord(record).begun, [name]: now },
    }));
  }
  const context = createContext(deps, step, signal);
  await step.begin?.(context);
  const result = await step.run(context);
  // Do not record an aborted drain step as done, because a later request may have undone it.
  signal.throwIfAborted();
  if (result !== undefined) return result;
  if (!getRecord(journal).done.includes(name)) {
    await journal.update((record) => ({ ...requireRecord(record), done: [...requireRecord(record).done, name] }));
  }
  logger.info({ step: name }, 'drain step completed');
  return undefined;
}

function createContext(
  { journal, view, clock }: Pick<DrainRunnerDeps, 'journal' | 'view' | 'clock'>,
  step: NodeDrainStep,
  signal: AbortSignal,
): NodeDrainStepContext {
  const { acceptCopies, accepted = {}, now, begun } = getRecord(journal);
  return {
    signal,
    acceptCopies,
    accepted,
    now,
    since: begun[step.name] ?? clock.now(),
    report: (left) => {
      if (!signal.aborted) view.report(left);
    },
    explain: (details) => {
      if (!signal.aborted) view.explain(details);
    },
    unsafe: (unsafe) => {
      if (!signal.aborted) view.found(unsafe);
    },
  };
}

function getRecord(journal: NodeDrainStateStore): Readonly<PersistedDrainState> {
  return requireRecord(journal.record);
}

function requireRecord(record: Readonly<PersistedDrainState> | undefined): Readonly<PersistedDrainState> {
  if (record === undefined) throw new Error('the drain journal has no record');
  return record;
}

function indexOf(steps: readonly NodeDrainStep[], name: string): number {
  const index = steps.findIndex((step) => step.name === name);
  if (index < 0) throw new Error(`unknown drain step ${name}`);
  return index;
}
