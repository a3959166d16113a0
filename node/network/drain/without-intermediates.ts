/** Hides from a drain the files that are only intermediates. They are not copied, and no receipt covers them. */

import type { BlobRef, BlobStore } from '../../../protocol/blobs/blob.js';
import { DELETION_CHECK_BLOBS_MAX } from '../../../protocol/calls/deletion.js';
import { isIntermediateVerdict } from '../../../protocol/deletion/intermediate-decision.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { IntermediateJudge } from '../deletion/intermediate-judge.js';
import type { CheckedBlobSource } from './checked-blobs.js';

export type DrainedBlobs = CheckedBlobSource &
  Pick<BlobStore, 'has' | 'damaged' | 'listDamaged' | 'listRecorded' | 'folders'> &
  Partial<Pick<BlobStore, 'onAdded'>>;

export interface DrainIntermediateDeps {
  judge: Pick<IntermediateJudge, 'judge'>;
  /** A dry run goes by this node's logs, so that it needs no coordinator. */
  isDraining: () => boolean;
  /** Yields the accounts to whose homes this node has recently sent a job's outcome with the blob. */
  producersOf: (blob: string) => AsyncIterable<string>;
  clock: Clock;
}

/** The pauses in which a new home can pass a job's outcome on to the repository. */
const OUTCOME_WAITS_MS = [200, 800, 2000];

export function withoutIntermediates(blobs: DrainedBlobs, deps: DrainIntermediateDeps): DrainedBlobs {
  /** The results that have been waited for. Those of a run that another one outranked stay unknown. */
  const awaited = new Set<string>();
  async function* filter<T extends BlobRef>(all: AsyncIterable<T>): AsyncGenerator<T> {
    const batch: T[] = [];
    const take = async () => {
      const intermediates = await selectIntermediates(deps, batch, awaited);
      return batch.splice(0).filter(({ blob }) => !intermediates.has(blob));
    };
    for await (const one of all) if (batch.push(one) === DELETION_CHECK_BLOBS_MAX) yield* await take();
    yield* await take();
  }
  const { folders, comparison, checkFiles, onAdded } = blobs;
  return {
    ...(folders && { folders }),
    ...(comparison && { comparison: comparison.bind(blobs) }),
    ...(checkFiles && { checkFiles: checkFiles.bind(blobs) }),
    ...(onAdded && { onAdded: onAdded.bind(blobs) }),
    has: (blob) => blobs.has(blob),
    damaged: () => blobs.damaged(),
    listDamaged: (...query) => blobs.listDamaged(...query),
    list: (after) => filter(blobs.list(after)),
    listRecorded: () => filter(blobs.listRecorded()),
  };
}

async function selectIntermediates(
  { judge, isDraining, producersOf, clock }: DrainIntermediateDeps,
  blobs: readonly BlobRef[],
  awaited: Set<string>,
): Promise<Set<string>> {
  // The query has its own deadline. Only the coordinator knows whether another account has copied an intermediate.
  const signal = isDraining() ? new AbortController().signal : undefined;
  const intermediates = new Set<string>();
  let asked = blobs.map(({ blob }) => ({ blob, keptAt: 0 }));
  for (const waitMs of [...OUTCOME_WAITS_MS, undefined]) {
    const verdicts = await judge.judge(asked, signal);
    const unknown: typeof asked = [];
    for (const [index, one] of asked.entries()) {
      const verdict = verdicts[index] ?? { is: 'ordinary' };
      if (isIntermediateVerdict(verdict)) intermediates.add(one.blob);
      if (signal === undefined || verdict.is !== 'unknown' || awaited.has(one.blob)) continue;
      if (!(await producersOf(one.blob)[Symbol.asyncIterator]().next()).done) unknown.push(one);
    }
    asked = unknown;
    if (asked.length === 0 || waitMs === undefined) break;
    await sleep(clock, waitMs, signal);
  }
  for (const { blob } of asked) awaited.add(blob);
  return intermediates;
}
