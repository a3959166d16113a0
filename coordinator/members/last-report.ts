/** The part of a node's heartbeat that is stored, so that the operator still sees it after the coordinator's restart. */
import { z } from 'zod';
import { type NodeRiskReport, nodeRiskReportSchema } from '../../protocol/calls/stop-report.js';
import { isSameAmount } from '../../protocol/risk/amount.js';

/** A report is also stored whenever the node's stream ends, so this matters only if both programs fail together. */
const LAST_REPORT_SAVE_INTERVAL_MS = 60_000;

export const lastNodeReportSchema = z.object({
  /** When the heartbeat arrived, in Unix milliseconds. */
  at: z.number(),
  atRiskBytes: z.number(),
  localOnlyBytes: z.number().optional(),
  risk: nodeRiskReportSchema.optional(),
});
export type LastNodeReport = z.output<typeof lastNodeReportSchema>;

/**
 * Whether a heartbeat's report must be stored. One that differs is stored as soon as two heartbeats agree on it,
 * because what only the node has changes with every write of a busy node, and is then soon copied.
 */
export function isReportDue(
  stored: LastNodeReport | undefined,
  previous: NodeRiskReport | undefined,
  current: NodeRiskReport | undefined,
  now: number,
): boolean {
  if (Math.abs(now - (stored?.at ?? 0)) >= LAST_REPORT_SAVE_INTERVAL_MS) return true;
  return (
    isSameAmount(previous?.onlyCopy, current?.onlyCopy) && !isSameAmount(stored?.risk?.onlyCopy, current?.onlyCopy)
  );
}
