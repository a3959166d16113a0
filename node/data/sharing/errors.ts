/** Error definitions for reading data of accounts on other nodes, and for controlled copies. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const remoteAccountReadErrors = defineErrors('sharing', {
  unconfirmed: {
    kind: 'unavailable',
    say: "This node cannot verify the sharing settings: neither the owner's node nor a node with an up-to-date copy is responding.",
    mend: 'Try again later. Your own data is not affected.',
  },
  'rights-unconfirmed': {
    kind: 'unavailable',
    say: "Access depends on another institution's roles or library, which this node has been unable to check for an hour.",
    mend: 'Try again when this node has reconnected to the network. Your own histories are not affected.',
  },
});

export const controlledCopyErrors = defineErrors('copies', {
  closed: {
    kind: 'forbidden',
    say: 'The dataset "{name}" is a copy of restricted data, and its holder no longer has the roles that the original requires.',
    mend: 'Ask a manager of the original for access.',
  },
  unconfirmed: {
    kind: 'unavailable',
    say: "This needs a copy of restricted data, and this node cannot fetch the roles of the original's institution.",
    mend: 'Try again when this node has reconnected to the network. Your other datasets are not affected.',
  },
  'not-manager': {
    kind: 'forbidden',
    say: 'The dataset "{name}" has restricted data. Only those who manage the original may {what}.',
    mend: 'Ask one of them, or an administrator.',
  },
  'not-controlled': {
    kind: 'not-found',
    say: 'There is no controlled copy with the id {id}.',
    mend: '`galaxy-node copy list` shows the ids.',
  },
  'has-managers': {
    kind: 'conflict',
    say: 'The original of the copy {id} still has a manager, who can change its permissions.',
    mend: 'Add --force to release the copy all the same.',
  },
  'other-institution': {
    kind: 'forbidden',
    say: 'The original of the copy {id} belongs to another institution.',
    mend: "Ask that institution's administrator to release the copy.",
  },
});
