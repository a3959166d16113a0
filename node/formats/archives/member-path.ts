/** Keeps paths that lead out of an archive from being read or written. Backslashes count, because Windows follows them. */
import { printable } from '../../../protocol/runtime/errors.js';
import { PackedDataError } from './packed-data-error.js';

const PARENT = /(?<=^|[/\\])\.\.(?=$|[/\\\0])/g;

/** Errors: `PackedDataError`. */
export function refuseEscapingPath(path: string): void {
  if (path.search(PARENT) >= 0) {
    throw new PackedDataError(`The archive names a file outside of itself (${printable(path)}).`);
  }
}

/** Earlier versions stored extra files with `..` in their paths. They are renamed, so that their data can still be exported. */
export function safeMemberPath(path: string): string {
  return path.replace(PARENT, '__').replace(/^(?:[/\\]|[A-Za-z]:)/, '_$&');
}
