import { defineErrors } from '../../../protocol/runtime/errors.js';

/** Visitors read these errors in place of the client, so only `unwritable`, which they do not see, may name a path. */
export const webClientInstallErrors = defineErrors('client', {
  'no-pip': {
    kind: 'unavailable',
    say: 'The Galaxy web client cannot be downloaded: {reason}.',
    mend: 'Install a current pip (on Debian: apt install python3-pip), or set the option client.folder to a copy of {wheel} (docs/reference/installation.md).',
  },
  'not-fetched': {
    kind: 'unavailable',
    say: 'The Galaxy web client could not be downloaded: {reason}.',
    mend: '{remedy} Without a package index, set the option client.folder to a copy of the wheel (docs/reference/installation.md).',
  },
  'too-slow': {
    kind: 'timeout',
    say: 'The Galaxy web client was not downloaded within {seconds} s.',
    mend: 'Check the connection to pip’s package index, or set the option client.folder to a copy of the wheel (docs/reference/installation.md).',
  },
  'wrong-hash': {
    kind: 'untrusted',
    say: 'The download does not match the checksum of the Galaxy web client {version}.',
    mend: 'The download was discarded. Check which index pip uses: a mirror or proxy may be modifying packages.',
  },
  incomplete: {
    kind: 'corrupt',
    say: 'The option client.folder does not name the Galaxy web client {version}: {reason}.',
    mend: 'Remove the option and restart the node, which then uses its own copy or downloads one. Or set the option to a copy of {wheel} (docs/reference/installation.md).',
  },
  unwritable: {
    kind: 'unavailable',
    say: 'The Galaxy web client could not be stored in {folder}: {reason}.',
    mend: 'Check the folder’s permissions and the space on its disk.',
  },
});
