/** Shrinks the outcome of a job, run here or imported, until it fits into one log entry. */
import type { Content, JobOutcome } from '../../../protocol/account/entries.js';
import { ENTRY_PAYLOAD_BYTES_MAX } from '../../../protocol/wire/limits.js';

/** Allows for the bytes that the log adds around a payload. */
export const OUTCOME_BYTES_MAX = ENTRY_PAYLOAD_BYTES_MAX - 2 * 1024;

/**
 * Gives up what a person misses least until the entry fits: logs and command line beyond a few KiB first (escapes may
 * have made them six times as long), then peeks, metadata and words, the blobs of the inputs last. What the outputs are
 * is never given up; how many there can be is bounded when a job is submitted (`leastOutcomeBytes`).
 */
export function fitOutcome(outcome: JobOutcome, bytesMax = OUTCOME_BYTES_MAX): JobOutcome {
  const steps: ((outcome: JobOutcome) => JobOutcome)[] = [
    (o) => ({
      ...o,
      stdout: clip(o.stdout, 2048),
      stderr: clip(o.stderr, 2048),
      commandLine: clip(o.commandLine, 4096),
    }),
    (o) => mapOutputs(o, (content) => ({ ...content, peek: clip(content.peek, 256), info: clip(content.info, 256) })),
    (o) => mapOutputs(o, (content) => ({ ...content, metadata: {}, peek: '' })),
    (o) => ({
      ...o,
      stdout: '',
      stderr: '',
      commandLine: clip(o.commandLine, 512),
      message: clip(o.message ?? '', 512),
    }),
    (o) => mapOutputs(o, ({ createdFrom: _, ...content }) => ({ ...content, info: '', blurb: '' })),
    ({ inputBlobs: _, toolVersion: __, digests: ___, programs: ____, ...o }) => ({ ...o, commandLine: '' }),
  ];
  let fitting = outcome;
  for (const step of steps) {
    if (jsonBytes(fitting) <= bytesMax) return fitting;
    fitting = step(fitting);
  }
  return fitting;
}

export function jsonBytes(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value));
}

/** At most `chars` UTF-16 units, never ending in half a character. */
export function clip(text: string, chars: number): string {
  if (text.length <= chars) return text;
  const cut = text.slice(0, chars);
  return /[\ud800-\udbff]$/.test(cut) ? cut.slice(0, -1) : cut;
}

function mapOutputs(outcome: JobOutcome, change: (content: Content) => Content): JobOutcome {
  const outputs = Object.fromEntries(Object.entries(outcome.outputs).map(([name, it]) => [name, change(it)]));
  return { ...outcome, outputs };
}
