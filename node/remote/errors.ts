/** What can go wrong with the places on the server that users may take files from. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const sourceErrors = defineErrors('file-sources', {
  unknown: {
    kind: 'not-found',
    say: 'This node has no file source "{id}".',
    mend: 'Choose one of those under "Choose remote files"; each node has its own, and some are restricted to a group.',
  },
  'bad-path': { kind: 'bad-request', say: '{uri} names no file of a file source: {reason}.', mend: '' },
  'not-there': {
    kind: 'not-found',
    say: 'There is no {what} {uri}.',
    mend: 'Look into the folder again: it may have been moved.',
  },
  unreadable: {
    kind: 'unavailable',
    say: '{uri} cannot be read: {reason}.',
    mend: 'Tell the administrator of this node.',
  },
  'too-many': {
    kind: 'too-large',
    say: 'More than {max} files and folders are in {uri}.',
    mend: 'Open a folder in it.',
  },
  'linked-elsewhere': {
    kind: 'conflict',
    say: 'The data of "{name}" stays at {node}: it is a file there that was linked, not copied.',
    mend: 'Use it at {node}, or ask there for a copy.',
  },
  'linked-changed': {
    kind: 'conflict',
    say: 'The data of "{name}" is not there any more as it was linked: {reason}.',
    mend: 'Put the file {uri} back, or take it in again.',
  },
  'not-linked': {
    kind: 'bad-request',
    say: '{uri} cannot be linked: {reason}.',
    mend: 'Have it copied.',
  },
  'own-data': {
    kind: 'conflict',
    say: 'The file source "{id}" would show the data of this node itself ({folder}).',
    mend: 'Name another folder in uploads.fileSources.',
  },
});
