/**
 * The codes of the reasons why a job takes no earlier result. A reason is stored as a sentence that ends with its code
 * in brackets, so that people can look it up and earlier releases show it too.
 */
import { OBSTACLE_CODES } from './reuse-obstacles.js';

export const REUSE_REASON_CODES = [
  ...OBSTACLE_CODES,
  ...(['excluded', 'routing', 'off', 'no-history', 'no-job', 'failed', 'withdrawn'] as const),
  ...(['unpublished', 'unreachable', 'placement', 'withheld', 'local-only', 'untrusted', 'unknown-node'] as const),
  ...(['not-run', 'unchecked', 'suspect', 'conflict', 'unrecorded', 'edited-input', 'edited-output'] as const),
  ...(['other-version', 'other-tool', 'other-data', 'other-reference', 'other-programs'] as const),
  ...(['other-command', 'other-cores'] as const),
] as const;

export type ReuseReasonCode = (typeof REUSE_REASON_CODES)[number];

const FINAL_CODE = / \[([a-z-]+)\](?=\.?$)/;

/** `text` is a clause, or a sentence with its full stop. */
export function withReasonCode(code: ReuseReasonCode, text: string): string {
  return text.replace(/\.?$/, (stop) => ` [${code}]${stop}`);
}

/** The code is null for a reason that 0.5.0 has stored. */
export function parseReuseReason(reason: string): { code: string | null; message: string } {
  return { code: FINAL_CODE.exec(reason)?.[1] ?? null, message: reason.replace(FINAL_CODE, '') };
}
