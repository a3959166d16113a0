/**
 * Makes storing a run's outputs idempotent. Storing moves the file, and may be retried after a full disk or a restart,
 * so each file's blob is first recorded in the run's state.
 */
import { existsSync } from 'node:fs';
import { z } from 'zod';
import type { BlobRef, BlobStore } from '../../../protocol/blobs/blob.js';
import { appendJobRunStateLine, isMissingPathError, readJobRunStateLines } from '../run-folder/run-state.js';
import { getLocalRunPath } from '../run-folder/shared-run.js';
import type { JobRunSpec } from '../run-spec.js';

export type OutputBlobWriter = Pick<BlobStore, 'adopt' | 'put'>;

const TAKEN = 'taken';
const takenLine = z.tuple([z.string(), z.object({ blob: z.string(), size: z.number() })]);

export function createIdempotentBlobWriter(
  blobs: OutputBlobWriter & Pick<BlobStore, 'has' | 'checkFiles'>,
  spec: JobRunSpec,
): OutputBlobWriter {
  const folder = getLocalRunPath(spec);
  // Uploads need no journal, because they convert their files again after a restart.
  const isJournalled = spec.work.kind === 'command';
  const stored = new Map<string, BlobRef>(isJournalled ? readJobRunStateLines(folder, TAKEN, takenLine) : []);
  const note = (file: string, ref: BlobRef) => {
    try {
      if (isJournalled) appendJobRunStateLine(folder, TAKEN, [file, ref]);
    } catch (error) {
      // The state folder is missing if the executor does not save run state.
      if (!isMissingPathError(error)) throw error;
    }
  };
  return {
    put: (...source) => blobs.put(...source),
    adopt: async (file, signal, _onHashed, own) => {
      const before = stored.get(file);
      // A crash may have come between moving the file and recording it.
      if (before !== undefined) await blobs.checkFiles?.([before.blob]);
      if (before !== undefined && blobs.has(before.blob) && !existsSync(file)) return before;
      const ref = await blobs.adopt(file, signal, (named) => note(file, named), own);
      stored.set(file, ref);
      return ref;
    },
  };
}
