/**
 * Prevents path traversal when archives are read or written. Backslashes count as separators, because they do on
 * Windows.
 */
import { printable } from '../../../protocol/runtime/errors.js';
import { PackedDataError } from './packed-data-error.js';

const PARENT = /(?<=^|[/\\])\.\.(?=$|[/\\\0])/g;

/**
 * Rejects an archive member's path if it contains a `..` segment.
 * @throws `PackedDataError`
 */
export function refuseEscapingPath(path: string): void {
  if (path.search(PARENT) >= 0) {
    throw new PackedDataError(
      `The archive contains an unsafe path that points outside the archive (${printable(path)}).`,
    );
  }
}

/**
 * Rewrites `..` segments and absolute paths for use in an archive. Earlier versions stored extra files with such paths,
 * and these must remain exportable.
 */
export function safeMemberPath(path: string): string {
  return path.replace(PARENT, '__').replace(/^(?:[/\\]|[A-Za-z]:)/, '_$&');
}
