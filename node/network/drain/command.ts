/**
 * The control command `drain`: starts a drain or attaches to the one in progress, reports progress, and returns the
 * result.
 */

import { z } from 'zod';
import type { ControlCommandHandler } from '../../../protocol/runtime/control.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { quoteIfNeeded } from '../../../protocol/runtime/text/shell.js';
import { formatUnreplicatedBundles } from './bundles.js';
import type { DrainOutcome, NodeDrainService } from './drain.js';
import { drainErrors } from './errors.js';
import { DRAIN_LEFTOVER_NAMES } from './leftovers/kinds.js';
import { formatDrainLeftovers } from './leftovers/leftovers.js';
import { formatDrainDryRunReport } from './plan.js';
import type { DrainProcedure } from './procedure.js';
import { formatUnderReplicatedData } from './report.js';

export interface DrainCommandResponse extends Record<string, unknown> {
  text: string[];
  /** Whether the drain command succeeded without leaving data at risk. Determines the exit code. */
  safe: boolean;
}

const argumentsSchema = z.object({
  dryRun: z.boolean().default(false),
  acceptCopies: z.number().int().min(1).max(10).nullish(),
  accept: z.array(z.enum(DRAIN_LEFTOVER_NAMES)).max(100).default([]),
  abandon: z.boolean().optional(),
  now: z.boolean().default(false),
  cancel: z.boolean().default(false),
});

export interface DrainCommandDeps {
  drain: Pick<
    NodeDrainService,
    'begin' | 'cancel' | 'outcome' | 'onChange' | 'progress' | 'endAlone' | 'reviewLeftovers'
  >;
  leaving: () => DrainProcedure | undefined;
  receiptPath: string;
}

export function createDrainCommandHandler({
  drain,
  leaving: current,
  receiptPath,
}: DrainCommandDeps): ControlCommandHandler {
  return async (args, progress, signal): Promise<DrainCommandResponse> => {
    const { data, problem } = validateWithSchema(argumentsSchema, args);
    if (problem !== undefined) {
      const reason = formatSchemaProblem(problem).replace(/^accept\.\d+/, 'each name after --accept');
      throw drainErrors('bad-arguments', { reason });
    }
    const { dryRun, accept, abandon, now, cancel } = data;
    if (now && cancel) throw drainErrors('bad-arguments', { reason: '--now and --cancel cannot be used together' });
    const acceptCopies = data.acceptCopies ?? undefined;
    const leaving = current();
    if (leaving === undefined) {
      if (cancel) throw drainErrors('not-draining');
      if (!dryRun) drain.endAlone();
      return {
        text: [
          'This node is not in a network, so there is no node to hand its data over to. The data stays on its disk.',
        ],
        safe: true,
      };
    }
    if (cancel) {
      await drain.cancel();
      return {
        text: [
          'The drain was cancelled and the node is serving again. Moved accounts that prefer this node return when their users are idle.',
        ],
        safe: true,
      };
    }
    if (dryRun) {
      await leaving.assertMayBegin();
      const { leftovers } = await drain.reviewLeftovers(accept, signal);
      const plan = await leaving.plan(acceptCopies, signal, now);
      plan.unserved = await leaving.unserved(signal);
      plan.bundles = await leaving.bundles.preview(signal);
      plan.leftovers = leftovers;
      plan.possible &&= leftovers.every(({ isAccepted }) => isAccepted);
      return { text: formatDrainDryRunReport(plan), safe: plan.possible, plan };
    }
    const outcome = drain.outcome(signal);
    outcome.catch(() => {});
    const release = drain.onChange(() => progress(drain.progress()));
    try {
      await drain.begin({
        accept,
        ...(now ? { now } : {}),
        ...(abandon === undefined ? {} : { abandon }),
        ...(acceptCopies === undefined ? {} : { acceptCopies }),
      });
      return toResponse(await outcome, leaving, receiptPath);
    } finally {
      release();
    }
  };
}

/**
 * Converts a drain's outcome to the command's response. A rejection is rethrown unchanged, because it has its own hint.
 */
function toResponse(outcome: DrainOutcome, leaving: DrainProcedure, receiptPath: string): DrainCommandResponse {
  const bundlesNotTaken = leaving.bundles.notTaken;
  switch (outcome.is) {
    case 'drained':
      return {
        text: [
          'All data has been handed over and verified.',
          ...explainReceipt(leaving, outcome.receipt),
          ...formatUnreplicatedBundles(bundlesNotTaken, 'after'),
          `The receipt is in ${receiptPath}:`,
          outcome.receipt,
          `Before you delete the data folder, run \`galaxy-coordinator receipt verify ${quoteIfNeeded(receiptPath)}\`.`,
        ],
        safe: true,
        receipt: outcome.receipt,
        bundlesNotTaken,
      };
    case 'unsafe':
      return {
        text: [
          'The drain deadline passed before all data was safe on other nodes.',
          ...(outcome.unsafe === undefined
            ? ["The coordinator has not verified any copies yet, so none of this node's data counts as safe."]
            : formatUnderReplicatedData(outcome.unsafe)),
          `The node is ${outcome.doing}.`,
          ...(outcome.waiting === undefined ? [] : [`Waiting: ${outcome.waiting}`]),
          outcome.abandoned
            ? 'The drain was abandoned (--abandon) and the node is exiting. Keep its data folder; the drain resumes at the next start.'
            : 'The node keeps running and the drain continues. Run `galaxy-node status` to see its progress.',
        ],
        safe: false,
        ...(outcome.unsafe === undefined ? {} : { unsafe: outcome.unsafe }),
      };
    case 'called-off':
      return { text: ['The drain was cancelled.'], safe: false };
    case 'stopped':
      return { text: ['The node was stopped. The drain resumes at the next start.'], safe: false };
    case 'refused':
      if (outcome.leftovers === undefined) throw outcome.error;
      return {
        text: [...formatDrainLeftovers(outcome.leftovers), 'The drain has not begun, and the node keeps serving.'],
        safe: false,
        leftovers: outcome.leftovers,
      };
  }
}

/** A failure to build the summary must not fail a drain that has succeeded. */
function explainReceipt(leaving: DrainProcedure, receipt: string): string[] {
  try {
    return leaving.explain(receipt, 'with names');
  } catch (error) {
    return [`Could not build the drain summary: ${describeError(error)}`];
  }
}
