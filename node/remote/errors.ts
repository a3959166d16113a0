/** Errors of file sources: the server-side locations that users import files from and export files to. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const fileSourceErrors = defineErrors('file-sources', {
  unknown: {
    kind: 'not-found',
    say: 'This node has no file source "{id}"{note}.',
    mend: 'Pick a file source under "Choose from repository". Each node has its own, and some are restricted to a group.',
  },
  unavailable: { kind: 'conflict', say: 'The file source "{label}" cannot be used: {reason}.', mend: '' },
  'not-browsable': {
    kind: 'forbidden',
    say: 'The files of the file source "{label}" cannot be listed.',
    mend: 'Name a file by its URI.',
  },
  'bad-conf': {
    kind: 'bad-request',
    say: 'The file sources in {file} cannot be used: {reason}.',
    mend: 'Correct it, and check it with `galaxy-node config validate`.',
  },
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
  changed: {
    kind: 'conflict',
    say: '{uri} changed while it was being read, so it may still be arriving.',
    mend: 'Wait until the file is complete, and import it again.',
  },
  arriving: {
    kind: 'conflict',
    say: 'The folder contains an unfinished upload: {uri}.',
    mend: 'Wait until it is complete, or remove it, or select the other files one by one.',
  },
  down: {
    kind: 'unavailable',
    say: 'The server of {uri} is unavailable: {reason}.',
    mend: 'Try again later. If this continues, check the address of the file source.',
  },
  slow: {
    kind: 'timeout',
    say: 'The request for {uri} timed out: {reason}.',
    mend: 'Try again later.',
  },
  full: {
    kind: 'no-space',
    say: 'There is not enough space for {uri}: {reason}.',
    mend: 'Free some space, or choose another file source.',
  },
  'too-large': {
    kind: 'too-large',
    say: '{uri} is too large for its server: {reason}.',
    mend: "Ask the server's operator to raise its limit for uploads, or choose another file source.",
  },
  'credentials-rejected': {
    kind: 'forbidden',
    say: 'The server of {uri} rejected the credentials: {reason}.',
    mend: 'Correct them in the settings of the file source, or tell the administrator of this node.',
  },
  'access-denied': {
    kind: 'forbidden',
    say: 'Access to {uri} was denied: {reason}.',
    mend: 'Choose another folder, or ask its owner for access.',
  },
  'read-only': {
    kind: 'forbidden',
    say: 'The file source "{label}" is not writable.',
    mend: 'Choose a writable file source.',
  },
  exists: {
    kind: 'conflict',
    say: '{uri} already exists, and was left unchanged.',
    mend: 'Choose another name, or remove the file first.',
  },
  'host-rejected': {
    kind: 'forbidden',
    say: 'This node does not connect to the server of {uri}: {reason}.',
    mend: 'Check the address. The administrator can allow a private host in uploads.privateHosts.',
  },
  'host-key-changed': {
    kind: 'forbidden',
    say: 'The server of {uri} did not present the expected SSH host key ({expected}), so nothing was sent to it.',
    mend: "Ask the server's operator whether its key has changed. If so, {remedy}.",
  },
  'needs-rclone': {
    kind: 'not-implemented',
    say: '{uri} cannot be used on this node: {reason}.',
    mend: "Ask the administrator to install a current rclone on the node's PATH, for example from conda-forge.",
  },
  failed: {
    kind: 'conflict',
    say: 'The request for {uri} failed: {reason}.',
    mend: 'Check the name and the settings of the file source, or tell the administrator of this node.',
  },
  'too-many': {
    kind: 'too-large',
    say: '{uri} contains more than {max} files and folders.',
    mend: 'Open one of its subfolders instead.',
  },
  'linked-elsewhere': {
    kind: 'conflict',
    say: 'The dataset "{name}" is only available at {node}, because its file was linked there instead of copied.',
    mend: 'Use the dataset at {node}, or import the file there as a copy. If that node has left the network, ask its administrator for the file, and upload it.',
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
