/** Defines a drain step: a condition that must be established before the next step can begin. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { UnderReplicatedDataSummary } from './handover.js';
import type { AcceptedDrainLeftovers } from './leftovers/leftovers.js';

export interface RemainingDrainWork {
  objects: number;
  bytes?: number;
  /** Number of bytes that the step has processed, for the progress bar. */
  bytesDone?: number;
  bytesTotal?: number;
  /** A readable description of what the drain step is waiting for. */
  say?: string;
}

export interface NodeDrainStepContext {
  /** Aborts when the node stops or the drain is cancelled. */
  readonly signal: AbortSignal;
  /** The lower number of copies that the operator accepts with `--accept-copies`. */
  readonly acceptCopies: number | undefined;
  /** The leftovers that the operator has accepted with `--accept`. */
  readonly accepted: AcceptedDrainLeftovers;
  /** Whether the drain was started with `--now`, which ignores bandwidth limits and replication hours. */
  readonly now?: boolean | undefined;
  /** When this step first started, in ms since the Unix epoch. Preserved across restarts. */
  readonly since: number;
  report(left: RemainingDrainWork): void;
  /** Gives the details of the error that the step is about to throw. They may name users, and are never logged. */
  explain(details: string[]): void;
  /** Reports the data for which the coordinator found too few copies. Undefined means that none is known. */
  unsafe(unsafe: UnderReplicatedDataSummary | undefined): void;
}

export type NodeDrainStepResult =
  | undefined
  /** Makes the drain go back to the named earlier step, whose condition is no longer met. */
  | { backTo: string }
  /** Completes the drain with its receipt. Only the last step returns this. */
  | { receipt: string };

export interface NodeDrainStep {
  readonly name: string;
  /** A readable description of what the step does, shown as progress. */
  readonly say: string;
  /** A one-word label for the step's progress bar. */
  readonly bar?: string;
  /**
   * Applies the step's restrictions, such as rejecting new uploads. Called before `run`, and at startup for completed
   * steps. Must be cheap and idempotent.
   */
  begin?(context: NodeDrainStepContext): Promise<void>;
  /** Resolves when the step's condition is met. Must be idempotent, because every step runs again after a restart. */
  run(context: NodeDrainStepContext): Promise<NodeDrainStepResult>;
  /**
   * Whether this error makes the drain request fail, instead of the step being retried. Applies only before any step
   * has completed.
   */
  refuses?(error: unknown): boolean;
  /** Whether this drain step currently prevents the drain from being cancelled. */
  binding?(): boolean;
  /** Reverts `begin` when the drain is cancelled. Called for every step, in reverse order. */
  undo?(): Promise<void>;
}

/**
 * Returns the monotonic deadline of a drain step that first started at wall-clock time `since`. Call it once and cache
 * the result, so that later changes of the wall clock have no effect.
 */
export function getDrainStepDeadline(clock: Pick<Clock, 'now' | 'monotonic'>, since: number, limitMs: number): number {
  const leftMs = since + limitMs - clock.now();
  return clock.monotonic() + Math.min(limitMs, Math.max(0, leftMs));
}
