/**
 * Prevents path traversal when archives are read or written. Backslashes count as separators, because they do on
 * Windows.
 */
import { sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import { UnreadableArchiveError } from './unreadable-archive-error.js';

const PARENT = /(?<=^|[/\\])\.\.(?=$|[/\\\0])/g;

/**
 * Rejects an archive member's path if it contains a `..` segment.
 * @throws `UnreadableArchiveError`
 */
export function rejectPathTraversal(path: string): void {
  if (path.search(PARENT) >= 0) {
    throw new UnreadableArchiveError(
      `The archive contains an unsafe path that points outside the archive (${sanitiseForDisplay(path)}).`,
    );
  }
}

/**
 * Rewrites `..` segments and absolute paths for use in an archive. Earlier versions stored extra files with such paths,
 * and these must remain exportable.
 */
export function sanitizeArchivePath(path: string): string {
  return path.replace(PARENT, '__').replace(/^(?:[/\\]|[A-Za-z]:)/, '_$&');
}
