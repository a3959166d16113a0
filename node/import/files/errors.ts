/** What stops an import of files, and the rules for files that do not arrive as they were. */

import { getErrnoCode } from '../../../protocol/blobs/disk.js';
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const importFileErrors = defineErrors('import-files', {
  'bad-config': {
    kind: 'bad-request',
    say: 'The object store configuration in {file} cannot be used: {reason}.',
    mend: 'Correct the file, or import from a corrected copy of the configuration.',
  },
  'no-store': {
    kind: 'bad-request',
    say: "None of Galaxy's object stores can be read: {reason}.",
    mend: "If a folder has moved, add --path OLD=NEW. Check that the node's user may read it.",
  },
  'bad-folder': {
    kind: 'bad-request',
    say: 'Links cannot lead into {folder}: {reason}.',
    mend: 'Give --follow-links or --keep-linked a folder on this machine that holds only data.',
  },
  'bucket-away': {
    kind: 'unavailable',
    say: 'The bucket of the object store {store} cannot be listed: {reason}',
    mend: "Check the store's address, region and access key, and repeat the command. It continues where it stopped.",
  },
  'cannot-link': {
    kind: 'conflict',
    say: 'Files such as {file} cannot be adopted in place, because this node cannot create a hard link to them.',
    mend: "Put the node's data folder on the same mount as Galaxy's files or add a folder there with `galaxy-node storage add`, stop the node if it runs as a service, and give its user write permission for the files.",
  },
  'no-space': {
    kind: 'no-space',
    say: 'The import stopped, because this node has no free space for a file of {size}.',
    mend: 'Free up disk space, for example with `galaxy-node storage reclaim`, or adopt the files in place, and repeat the command. It continues where it stopped.',
  },
});

/** One file of the old server cannot be read. The message says why, and the rest of the import continues. */
export class UnreadableFileError extends Error {}

export function toUnreadableError(path: string, cause: unknown): UnreadableFileError {
  return new UnreadableFileError(`${path} cannot be read (${getErrnoCode(cause)}).`, { cause });
}

export const FILE_IMPORT_RULES = {
  'file-size-differs':
    "The file's size is not the one in Galaxy's database. The file is imported as it is, which is what Galaxy served.",
  'file-hash-differs':
    "The file does not match a checksum in Galaxy's database. It is imported as it is. Either it is damaged, or Galaxy changed it during the upload, for example by decompressing it.",
  'file-found-elsewhere':
    'The file is not where Galaxy looks for it. A file with its name and its recorded size was found in another place in the object stores, and is imported.',
  'linked-file-kept':
    'A linked file stays where it is. It has no copies: it is neither replicated nor in backups, and only this node can read it. If it is changed or removed, its dataset is lost.',
  'extra-file-renamed':
    "The name of an extra file is not UTF-8, and is read as Latin-1. It gets a number if that name is taken. The file's bytes are unchanged.",
  'extra-file-omitted':
    'An entry among the extra files of a dataset is left out: a symbolic link that leads neither to the file of a dataset nor into a folder of --follow-links, a device, an unusable name, or a file beyond the first 100,000. If data would be lost, finishing needs consent.',
} as const;

export interface FileFinding {
  rule: keyof typeof FILE_IMPORT_RULES;
  detail: string;
  /** Set if data is left behind. */
  isTemporary?: true;
}
