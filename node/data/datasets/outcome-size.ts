/** Shrinks the outcome of a local or imported job until it fits into the account log. */

import type { DatasetContent, JobOutcome } from '../../../protocol/account/entries.js';
import { withoutPeek } from '../../../protocol/account/peeks.js';
import {
  ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX,
  LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX,
} from '../../../protocol/wire/limits.js';

/** Maximum JSON size of a job outcome, leaving space for the overhead that the log adds to a payload. */
export const JOB_OUTCOME_BYTES_MAX = ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX - 2 * 1024;
/** The same for a job with many inputs or outputs, whose outcome may be a long entry. */
export const LONG_JOB_OUTCOME_BYTES_MAX = LONG_LOG_ENTRY_PAYLOAD_BYTES_MAX - 2 ** 20;
/** The number of inputs or outputs above which their lists, and not its texts, make an outcome large. */
const SHORT_OUTCOME_DATASETS_MAX = 100;

function getOutcomeBytesMax({ outputs, inputBlobs = {} }: JobOutcome): number {
  const count = Math.max(Object.keys(outputs).length, Object.keys(inputBlobs).length);
  return count > SHORT_OUTCOME_DATASETS_MAX ? LONG_JOB_OUTCOME_BYTES_MAX : JOB_OUTCOME_BYTES_MAX;
}

/** While a network's release gate is shut, an outcome must fit into one entry. Its job's outputs are few enough then. */
export function fitOutcomeToLog(log: { acceptsLongEntries: boolean }, outcome: JobOutcome): JobOutcome {
  return log.acceptsLongEntries ? outcome : shrinkOutcomeToFit(outcome, JOB_OUTCOME_BYTES_MAX);
}

/**
 * Drops the least useful data until the outcome fits: first logs and command line beyond a few KiB (JSON escapes can
 * make them six times longer), then peeks, messages and the input blob ids. Metadata goes last, because a tool may have
 * set it; a run's is moved to files before it gets here. Outputs are never dropped; their number is limited at
 * submission (`computeSmallestJobOutcomeBytes`).
 */
export function shrinkOutcomeToFit(outcome: JobOutcome, bytesMax = getOutcomeBytesMax(outcome)): JobOutcome {
  const steps: ((outcome: JobOutcome) => JobOutcome)[] = [
    // The log stores no peeks, and those of thousands of outputs must not displace the logs.
    (o) => (bytesMax > JOB_OUTCOME_BYTES_MAX ? mapOutputs(o, withoutPeek) : o),
    ({ matchedRules: _, ...o }) => ({
      ...o,
      stdout: clipText(o.stdout, 2048),
      stderr: clipText(o.stderr, 2048),
      commandLine: clipText(o.commandLine, 4096),
    }),
    (o) =>
      mapOutputs(o, (content) => ({
        ...content,
        peek: clipText(content.peek, 256),
        info: clipText(content.info, 256),
      })),
    (o) => mapOutputs(o, (content) => ({ ...content, peek: '' })),
    (o) => ({
      ...o,
      stdout: '',
      stderr: '',
      commandLine: clipText(o.commandLine, 512),
      message: clipText(o.message ?? '', 512),
    }),
    (o) => mapOutputs(o, ({ createdFrom: _, ...content }) => ({ ...content, info: '', blurb: '' })),
    ({ inputBlobs: _, toolVersion: __, digests: ___, programs: ____, ...o }) => ({ ...o, commandLine: '' }),
    (o) => mapOutputs(o, (content) => ({ ...content, metadata: {} })),
  ];
  let fitting = outcome;
  for (const step of steps) {
    if (getJsonByteLength(fitting) <= bytesMax) return fitting;
    fitting = step(fitting);
  }
  return fitting;
}

export function getJsonByteLength(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value));
}

/** Truncates text to at most `chars` UTF-16 code units, without splitting a surrogate pair. */
export function clipText(text: string, chars: number): string {
  if (text.length <= chars) return text;
  const cut = text.slice(0, chars);
  return /[\ud800-\udbff]$/.test(cut) ? cut.slice(0, -1) : cut;
}

/** Truncates text so that it takes at most `bytesMax` bytes as JSON. */
export function clipTextToBytes(text: string, bytesMax: number): string {
  let clipped = clipText(text, bytesMax);
  for (let bytes = getJsonByteLength(clipped); bytes > bytesMax && clipped !== ''; bytes = getJsonByteLength(clipped))
    clipped = clipText(clipped, Math.floor((clipped.length * bytesMax) / bytes));
  return clipped;
}

export function mapOutputs(outcome: JobOutcome, change: (content: DatasetContent) => DatasetContent): JobOutcome {
  const outputs = Object.fromEntries(Object.entries(outcome.outputs).map(([name, it]) => [name, change(it)]));
  return { ...outcome, outputs };
}
