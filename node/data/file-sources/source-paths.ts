/** Decides which paths may be passed to a file source, and names partial files. No I/O. */
import { createHash } from 'node:crypto';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { type FileSourceLocation, formatFileSourceUri } from './file-sources.js';

const NAME_BYTES_MAX = 255;
const RENAME_ADVICE = 'Rename the file or folder where it is stored';
const PARTIAL_NAME = /^galaxy-[0-9a-f]{24}\.partial$/;
/** Control characters, and the pictures of them that rclone converts back. */
const CONTROL_CHARACTER = /[\p{Cc}\u2400-\u2421]/u;

/**
 * The name is random, because the old and the new home of an account can run one transfer at the same time. It has no
 * leading dot, because many FTP servers hide or forbid such names.
 */
export function createPartialName(random: Random): string {
  return `galaxy-${randomHex(random, 12)}.partial`;
}

export function isPartialName(name: string): boolean {
  return PARTIAL_NAME.test(name);
}

/** Identifies the transfer of one file. One transfer id may be used for several paths. */
export function getTransferKey(transferId: string, { source, path }: FileSourceLocation): string {
  return createHash('sha256')
    .update(JSON.stringify([transferId, source.id, path]))
    .digest('hex');
}

export function getParentPath(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')));
}

export function joinSourcePath(...parts: string[]): string {
  return parts.filter((part) => part !== '').join('/');
}

/**
 * Whether a server could take part of the path for the parent folder. Windows also separates with backslashes and
 * ignores trailing spaces, Tomcat ends a name at a semicolon, and rclone converts full-width dots and slashes.
 */
export function hasParentSegment(path: string): boolean {
  return path
    .normalize('NFKC')
    .split(/[/\\]/)
    .some((name) => /^\.\.[ \t\u2409]*(;|$)/.test(name));
}

/**
 * Rejects a path that could leave its source, or that a server would store under another name.
 * @throws `file-sources/bad-path`
 */
export function checkSourcePath({ source, path }: FileSourceLocation, use: 'read' | 'write'): void {
  // A bucket has no folders, so only the URL of a request gives ".." a meaning.
  if (use === 'read' && 'bucket' in source && !path.split('/').includes('..')) return;
  const reason = findPathProblem(path, use) ?? findNameProblem(path, use);
  if (reason !== undefined) throw fileSourceErrors('bad-path', { uri: formatFileSourceUri(source, path), reason });
}

/** A listing shows U+FFFD for bytes that are not UTF-8, and the path then names no file. */
export function missingPathError({ source, path }: FileSourceLocation, what: string): Error {
  const uri = formatFileSourceUri(source, path);
  // Some FTP servers list such bytes as question marks.
  if (what === 'file' && 'connection' in source && source.connection.type === 'ftp' && /\?| (\/|$)/.test(path)) {
    const reason = `FTP finds no name that ends with a space or is not in UTF-8. ${RENAME_ADVICE}`;
    return fileSourceErrors('bad-path', { uri, reason });
  }
  if (!hasUndecodedName(path)) return fileSourceErrors('not-there', { uri, what });
  return fileSourceErrors('bad-path', { uri, reason: `a name in it is not in UTF-8. ${RENAME_ADVICE}` });
}

export function hasUndecodedName(path: string): boolean {
  return path.includes('\ufffd');
}

function findPathProblem(path: string, use: 'read' | 'write'): string | undefined {
  if (path === '') return undefined;
  const isEscaping = hasParentSegment(path) || path.split('/').some((name) => name === '' || name === '.');
  if (isEscaping) return 'the path must stay inside the file source';
  // An existing name may have a tab, or a backslash at which no absolute path can begin.
  const rest = use === 'read' ? path.replace(/[\t\u2409]|(?<=[^/\\:])\\/g, '') : path;
  const advice = use === 'read' ? `. ${RENAME_ADVICE}` : '';
  if (CONTROL_CHARACTER.test(rest) || /\p{Cs}/u.test(path)) return `it contains a control character${advice}`;
  return rest.includes('\\') ? `it contains a backslash${advice}` : undefined;
}

function findNameProblem(path: string, use: 'read' | 'write'): string | undefined {
  const names = path.split('/');
  if (names.some(isPartialName)) return 'that name is reserved for unfinished exports';
  if (use === 'read') return undefined;
  if (path === '') return 'it has no name';
  const isLong = names.some((name) => Buffer.byteLength(name) > NAME_BYTES_MAX);
  return isLong ? `a name in it is longer than ${NAME_BYTES_MAX} bytes` : undefined;
}
