/** Errors of `/galaxy/handover/1` and of receipt verification. */
import { defineErrors } from '../runtime/errors.js';

export const drainAndReceiptErrors = defineErrors('handover', {
  'not-draining': {
    kind: 'conflict',
    say: 'The node has not announced a drain.',
    mend: 'Start the drain with `galaxy-node drain`.',
  },
  'no-copy': {
    kind: 'forbidden',
    say: 'This node did not copy the log of account {account}, because only the coordinator may request that.',
    mend: 'Check the node that sent the request.',
  },
  stays: {
    kind: 'conflict',
    say: 'The account {account} was not moved: {reason}.',
    mend: "The account moves back automatically when the user's preferred node is available.",
  },
  'not-registered': {
    kind: 'conflict',
    say: 'The node has not registered since it joined, so there is nothing to hand over.',
    mend: 'Start the node, and drain it once it is serving.',
  },
  'too-few-domains': {
    kind: 'conflict',
    say: 'Too few other institutions or repositories are serving: {domains}, and the drain needs {copies}.',
    mend: 'Wait for another node, or drain with `--accept-copies {domains}` and accept the risk.',
  },
  'others-away': {
    kind: 'unavailable',
    say: 'Too few other institutions or repositories are serving: {domains}, and the drain needs {copies}. Waiting for: {names}.',
    mend: 'The drain starts automatically when those nodes are back.',
  },
  'no-allowed-home': {
    kind: 'unavailable',
    say: 'No serving node may take over the account {account}: {reason}.',
    mend: 'Start a node that the placement rules allow, or change the rules, as with `galaxy-node user local-only ADDRESS off`. To keep serving instead, run `galaxy-node drain --cancel`.',
  },
  'no-new-home': {
    kind: 'unavailable',
    say: 'No serving node can take over the account {account}.',
    mend: 'Wait until another node is serving.',
  },
  'accounts-left': {
    kind: 'conflict',
    say: 'This node is still the home of some accounts ({count}).',
    mend: 'Wait until the drain has handed these accounts over.',
  },
  'not-compared': {
    kind: 'conflict',
    say: 'There is no drain receipt yet: the inventory has not been verified, or one of the verified holders is no longer serving.',
    mend: 'The node retries the verification automatically.',
  },
  'inventory-order': {
    kind: 'bad-request',
    say: 'The inventory is not sorted, or a page is missing: {reason}.',
    mend: 'The node must send its inventory again from the first page.',
  },
  'inventory-too-large': {
    kind: 'too-large',
    say: 'The inventory has more than {max} objects.',
    mend: 'Cancel the drain (`galaxy-node drain --cancel`) and upgrade the coordinator. If it is up to date, report this to the developers.',
  },
  'receipt-void': {
    kind: 'conflict',
    say: 'The receipt is void: {reason}.',
    mend: 'Do not delete the data folder. Start the node, and drain it again.',
  },
  'receipt-unconfirmed': {
    kind: 'unavailable',
    say: 'The receipt is correctly signed, but may be void: {reason}.',
    mend: "Keep the data folder, and try again later. `--url` gives the network's address, and `--signature-only` checks only the signature.",
  },
  'receipt-invalid': {
    kind: 'corrupt',
    say: 'The receipt is not valid: {reason}.',
    mend: 'Do not delete the data folder.',
  },
});
