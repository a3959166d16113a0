/** Errors for keys, signatures and signed documents. */
import { defineErrors } from '../runtime/errors.js';

export const trustErrors = defineErrors('trust', {
  malformed: {
    kind: 'untrusted',
    say: 'A signed {kind} cannot be read: {reason}.',
    mend: 'The document was rejected. Ask the sender to send it again.',
  },
  'wrong-kind': {
    kind: 'untrusted',
    say: 'A signed document is a {found}, where a {kind} was expected.',
    mend: 'The document was rejected. Ask the sender for the right kind of document.',
  },
  'bad-signature': {
    kind: 'untrusted',
    say: 'The signature of a {kind} does not match its content.',
    mend: 'The document was rejected: it was altered in transit or forged.',
  },
  'wrong-signer': {
    kind: 'untrusted',
    say: 'A {kind} is signed by {signer}, which is not authorised to issue it.',
    mend: 'The document was rejected. Check that both sides belong to the same network.',
  },
  'other-lease': {
    kind: 'untrusted',
    say: 'A lease is not for account {account} and node {node}.',
    mend: 'The lease was rejected, because the sender presented the wrong one.',
  },
  'wrong-network': {
    kind: 'untrusted',
    say: 'A {kind} belongs to the network {found}, not to {network}.',
    mend: 'The document was rejected. Check which network this node has joined.',
  },
  'key-missing': {
    kind: 'not-found',
    say: 'The key file {file} does not exist.',
    mend: 'Run `init`, or restore the data folder completely.',
  },
  'key-exists': {
    kind: 'conflict',
    say: 'The key file {file} already exists.',
    mend: 'An existing key is never overwritten. Choose another data folder.',
  },
  'key-exposed': {
    kind: 'untrusted',
    say: 'The key file {file} can be read by other users of this machine (mode {mode}).',
    mend: 'Run `chmod 600 {file}`. If others may have read it, rejoin with a new key.',
  },
  'key-malformed': {
    kind: 'corrupt',
    say: 'The key file {file} is not an Ed25519 key: {reason}.',
    mend: 'Nothing was changed. Restore the file from a backup; a node without its key must rejoin.',
  },
  'key-unreadable': {
    kind: 'unavailable',
    say: 'The key file {file} cannot be read or written: {reason}.',
    mend: "Check the folder's owner and permissions.",
  },
  'invitation-malformed': {
    kind: 'bad-request',
    say: 'This is not an invitation: {reason}.',
    mend: 'Paste the whole line that `galaxy-coordinator invite` printed, from "galaxy-invite:" to its end.',
  },
  'invitation-expired': {
    kind: 'untrusted',
    say: 'The invitation for "{name}" expired on {expired}.',
    mend: "Ask the coordinator's operator for a new one.",
  },
  'ticket-refused': {
    kind: 'unauthenticated',
    say: 'The sign-in ticket is not valid: {reason}.',
    mend: "Open the network's address again.",
  },
  'members-full': {
    kind: 'too-many',
    say: 'The member list has reached its limit of {count} entries.',
    mend: 'This limit is not configurable. Report the problem to the developers.',
  },
});
