/** Inputs that were linked and not copied: whoever may write there can change them under a tool that reads them. */
import { lstat } from 'node:fs/promises';
import { isSameStamp, stampOf } from '../../data/file-sources/linked-files.js';
import type { RunLink } from '../run-spec.js';

/** After a run: a sentence about the first that is another by then. */
export async function changedWhileRead(links: readonly RunLink[] = []): Promise<string | undefined> {
  for (const { target, stays } of links) {
    if (stays === undefined) continue;
    const seen = await lstat(target).catch(() => undefined);
    if (!seen?.isFile()) return `The file that "${stays.name}" is a link to was removed while the tool read it.`;
    if (!isSameStamp(stampOf(seen), stays)) {
      return `The file that "${stays.name}" is a link to was changed while the tool read it.`;
    }
  }
  return undefined;
}
