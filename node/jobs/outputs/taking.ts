/**
 * A file that was taken into the blob store is gone from its place. Taking a run's outputs may have to be tried again, for want
 * of room or by the next start of the node, so the blob of each is noted in the run's state before the file goes.
 */
import { existsSync } from 'node:fs';
import { z } from 'zod';
import type { BlobRef, BlobStore } from '../../../protocol/blobs/blob.js';
import { appendLine, isAbsent, readLines } from '../handler/run-state.js';
import type { RunSpec } from '../run-spec.js';

export type Taking = Pick<BlobStore, 'adopt' | 'put'>;

const TAKEN = 'taken';
const takenLine = z.tuple([z.string(), z.object({ blob: z.string(), size: z.number() })]);

export function takingOnce(blobs: Taking & Pick<BlobStore, 'has'>, { folder, work }: RunSpec): Taking {
  // An upload begins anew after a restart.
  const isKept = work.kind === 'command';
  const taken = new Map<string, BlobRef>(isKept ? readLines(folder, TAKEN, takenLine) : []);
  const note = (file: string, ref: BlobRef) => {
    try {
      if (isKept) appendLine(folder, TAKEN, [file, ref]);
    } catch (error) {
      // Its executor keeps no state.
      if (!isAbsent(error)) throw error;
    }
  };
  return {
    put: (...source) => blobs.put(...source),
    adopt: async (file) => {
      const before = taken.get(file);
      if (before !== undefined && blobs.has(before.blob) && !existsSync(file)) return before;
      const ref = await blobs.adopt(file, undefined, (named) => note(file, named));
      taken.set(file, ref);
      return ref;
    },
  };
}
