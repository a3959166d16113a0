/** Detects changes to linked (not copied) input files, which other programs can modify while a tool reads them. */
import { lstat } from 'node:fs/promises';
import { getSizeAndMtime, isSameSizeAndMtime } from '../../data/file-sources/linked-files.js';
import type { JobInputFileLink } from '../run-spec.js';

/** Returns a message about the first linked input that was changed or removed during the run, if any. */
export async function checkLinkedInputsUnchanged(links: readonly JobInputFileLink[] = []): Promise<string | undefined> {
  for (const { target, stays } of links) {
    if (stays === undefined) continue;
    const seen = await lstat(target).catch(() => undefined);
    if (!seen?.isFile()) return `The linked file of dataset "${stays.name}" was removed while the tool was reading it.`;
    if (!isSameSizeAndMtime(getSizeAndMtime(seen), stays)) {
      return `The linked file of dataset "${stays.name}" was changed while the tool was reading it.`;
    }
  }
  return undefined;
}
