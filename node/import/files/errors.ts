/** What stops an import of files, and the rules for files that do not arrive as they were. */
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
    mend: 'Free up disk space, or adopt the files in place, and repeat the command. It continues where it stopped.',
  },
});

/** One file of the old server cannot be read. The message says why, and the rest of the import continues. */
export class UnreadableFileError extends Error {}

export const FILE_IMPORT_RULES = {
  'file-size-differs':
    "The file's size is not the one in Galaxy's database. The file is imported as it is, which is what Galaxy served.",
  'file-hash-differs':
    "The file does not match a checksum in Galaxy's database. It is imported as it is. Either it is damaged, or Galaxy changed it during the upload, for example by decompressing it.",
  'file-found-elsewhere':
    'The file is not where Galaxy looks for it. A file with its name and its recorded size was found in another place in the object stores, and is imported.',
  'extra-file-omitted':
    'An entry among the extra files of a dataset is left out: a symbolic link that does not lead to the file of a dataset, a device, an unusable name, or a file beyond the first 100,000.',
} as const;

export interface FileFinding {
  rule: keyof typeof FILE_IMPORT_RULES;
  detail: string;
}
