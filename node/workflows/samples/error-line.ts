/** Finds the line of a failed job's error output that most likely names the cause. */
import { buffer } from 'node:stream/consumers';
import type { JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { findFailureDiagnosis } from '../../../protocol/ops/usage/rows.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { redactNodePaths } from '../../data/datasets/command-line.js';

const TAIL_BYTES = 8192;
const LINE_CHARS_MAX = 500;
/** A progress meter ends its lines with a carriage return alone. */
const LINE_END = /[\r\n]/;

/** The last line of a job's error output, without the frames of a stack trace, which do not name the cause. */
export function findLastErrorLine(stderr: string): string | undefined {
  const isFiller = (line: string) => /^(?:\s*$|\s+at |\s+\.{3} \d+ more|Execution halted|Calls: )/.test(line);
  const last = stderr.split(LINE_END).findLast((line) => !isFiller(line));
  return last && formatLine(last);
}

/** Finds the cause in a text that has the node's message and then the job's error output, as a dataset's Info does. */
export function findErrorLine(text: string): string | undefined {
  return findLastErrorLine(findFailureDiagnosis(text) ?? text);
}

function formatLine(line: string): string {
  return redactNodePaths(line).slice(0, LINE_CHARS_MAX);
}

/**
 * An outcome holds only the start of a long output, so its end is read from the blob. If that is on another node, or the
 * job printed nothing, the outcome's message is returned.
 */
export async function readLastErrorLine(
  blobs: Pick<BlobStore, 'size' | 'read'>,
  { outcome, cancelReason }: JobRecord,
): Promise<string | undefined> {
  if (outcome === undefined) return cancelReason;
  // A program that was stopped at a limit prints nothing of the cause.
  const diagnosis = findFailureDiagnosis(outcome.message ?? '');
  if (diagnosis !== undefined) return formatLine(diagnosis);
  const stderr = outcome.stderrBlob === undefined ? outcome.stderr : await readTail(blobs, outcome.stderrBlob);
  // A program whose wrapper found the error in its output may have gone on, and ended with its usual summary.
  const rule = outcome.matchedRules?.find(({ level, match }) => level.startsWith('fatal') && match);
  if (rule === undefined) return findLastErrorLine(stderr) ?? findLastErrorLine(outcome.message ?? '');
  const lines = (rule.stream === 'stdout' ? outcome.stdout : `${outcome.stderr}\n${stderr}`).split(LINE_END);
  return formatLine(lines.findLast((line) => line.includes(rule.match ?? '')) ?? rule.text);
}

async function readTail(blobs: Pick<BlobStore, 'size' | 'read'>, blob: string): Promise<string> {
  const end = blobs.size(blob);
  if (!end) return '';
  try {
    return (await buffer(blobs.read(blob, { start: Math.max(0, end - TAIL_BYTES), end }))).toString('utf8');
  } catch (error) {
    // One damaged log must not hide the other samples.
    if (isDomainError(error)) return '';
    throw error;
  }
}
