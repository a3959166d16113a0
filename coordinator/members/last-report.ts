/** The part of a node's heartbeat that is stored, so that the operator still sees it after the coordinator's restart. */
import { z } from 'zod';

/** A report is also stored whenever the node's stream ends, so this matters only if both programs fail together. */
export const LAST_REPORT_SAVE_INTERVAL_MS = 60_000;

export const lastNodeReportSchema = z.object({
  /** When the heartbeat arrived, in Unix milliseconds. */
  at: z.number(),
  atRiskBytes: z.number(),
  localOnlyBytes: z.number().optional(),
});
export type LastNodeReport = z.output<typeof lastNodeReportSchema>;
