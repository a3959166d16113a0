/** Errors of file sources: the server-side locations from which users may import files. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const fileSourceErrors = defineErrors('file-sources', {
  unknown: {
    kind: 'not-found',
    say: 'This node has no file source "{id}".',
    mend: 'Pick a file source under "Choose remote files". Each node has its own, and some are restricted to a group.',
  },
  unavailable: { kind: 'conflict', say: 'The file source "{label}" cannot be used: {reason}.', mend: '' },
  'bad-path': { kind: 'bad-request', say: '{uri} is not a valid file source path: {reason}.', mend: '' },
  'not-there': {
    kind: 'not-found',
    say: 'The {what} {uri} was not found.',
    mend: 'Browse the folder again; the item may have been moved.',
  },
  unreadable: {
    kind: 'unavailable',
    say: '{uri} cannot be read: {reason}.',
    mend: 'Tell the administrator of this node.',
  },
  'too-many': {
    kind: 'too-large',
    say: '{uri} contains more than {max} files and folders.',
    mend: 'Open one of its subfolders instead.',
  },
  'linked-elsewhere': {
    kind: 'conflict',
    say: 'The dataset "{name}" is only available at {node}, because its file was linked there instead of copied.',
    mend: 'Use the dataset at {node}, or import the file there as a copy.',
  },
  'linked-changed': {
    kind: 'conflict',
    say: 'The linked file of dataset "{name}" is no longer available in its original form: {reason}.',
    mend: 'Restore the file {uri}, or import it again.',
  },
  'not-linked': {
    kind: 'bad-request',
    say: '{uri} cannot be linked: {reason}.',
    mend: 'Import it as a copy instead.',
  },
  'own-data': {
    kind: 'conflict',
    say: 'The file source "{id}" would expose this node\'s own data ({folder}).',
    mend: 'Set a different folder in uploads.fileSources.',
  },
});
