/**
 * Looks at files without holding up the node: what a file is, and what its columns hold, takes up to a second of
 * reckoning over some megabytes, in which no other user's request would be answered. Little text is looked at on the
 * spot, which is quicker than a thread begins.
 */
import { fileURLToPath } from 'node:url';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { Thread } from '../../../protocol/runtime/thread.js';
import type { Datatypes, Inspection, InspectLimits } from './datatypes.js';
import { inspectionErrors } from './inspection-error.js';
import { compressionOf, readPrefix } from './prefix.js';

export interface LookRequest {
  file: string;
  /** Absent: only the datatype is asked for. */
  inspect?: { extension: string; limits: InspectLimits | undefined };
}

export type LookAnswer = { extension: string } | { inspection: Inspection } | { fault: string };

export interface LookOptions {
  /** The thread's script; by default look-main.js beside this file. */
  entry?: string;
  wallMs?: number;
}

/** Files that are no longer, and not packed, are looked at in the node's own thread. */
const LITTLE_BYTES = 32 * 1024;
const WALL_MS = 60_000;
const RESOURCES = { maxOldGenerationSizeMb: 1024 };

type Looking = Pick<Datatypes, 'get' | 'inspect' | 'sniff'>;

/** Errors of `sniff` and `inspect`: `datasets/not-seen`. */
export function lookInThread(
  { datatypes, clock }: { datatypes: Looking; clock: Pick<Clock, 'after'> },
  { entry = fileURLToPath(new URL('./look-main.js', import.meta.url)), wallMs = WALL_MS }: LookOptions = {},
): Looking {
  const thread = new Thread<LookRequest, LookAnswer>({ clock }, { entry, wallMs, resourceLimits: RESOURCES });
  const ask = async (request: LookRequest) => {
    const answer = await thread.ask(request);
    if (typeof answer === 'string') throw inspectionErrors('not-seen', { reason: answer });
    if ('fault' in answer) throw inspectionErrors('not-seen', { reason: answer.fault });
    return answer;
  };
  return {
    get: (extension) => datatypes.get(extension),
    async sniff(file) {
      if (await isLittle(file)) return datatypes.sniff(file);
      const answer = await ask({ file });
      if ('extension' in answer) return answer.extension;
      throw new Error('the thread answered another question');
    },
    async inspect(file, extension, limits) {
      if (await isLittle(file)) return datatypes.inspect(file, extension, limits);
      const answer = await ask({ file, inspect: { extension, limits } });
      if ('inspection' in answer) return answer.inspection;
      throw new Error('the thread answered another question');
    },
  };
}

async function isLittle(file: string): Promise<boolean> {
  const { bytes, truncated } = await readPrefix(file, LITTLE_BYTES);
  return !truncated && compressionOf(bytes) === undefined;
}
