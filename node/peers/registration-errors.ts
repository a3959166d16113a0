/** Why a node is not registered with its coordinator. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const nodeRegistrationClientErrors = defineErrors('registration', {
  lost: {
    kind: 'unavailable',
    say: 'The connection to the coordinator was lost: {reason}.',
    mend: 'The node reconnects automatically.',
  },
  revoked: {
    kind: 'untrusted',
    say: 'This node was revoked from the network: {reason}.',
    mend: "Keep the data folder, which may have the only copy of some data (docs/operate/recovery.md). Contact the coordinator's operator. To rejoin, you need a new invitation and a new key: run `galaxy-node init --data NEW_FOLDER`. This node now serves only local-only users.",
  },
  expired: {
    kind: 'untrusted',
    say: "This node's credential for the network expired on {expired}.",
    mend: "If this machine's clock is right, ask the coordinator's operator for a new invitation under the same name, and run `galaxy-node join INVITATION`. Until then, this node serves only local-only users.",
  },
  failed: {
    kind: 'internal',
    say: 'The node failed to execute a command from the coordinator because of an unexpected error.',
    mend: "Check the node's log for details.",
  },
});
