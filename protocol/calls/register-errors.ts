/** Errors of `/galaxy/register/1`. Admission decisions (coordinator/members/admission.ts) use these codes. */
import { defineErrors } from '../runtime/errors.js';

export const nodeRegistrationErrors = defineErrors('register', {
  'not-a-member': {
    kind: 'untrusted',
    say: 'This node is not a member of the network.',
    mend: 'Join with an invitation.',
  },
  revoked: {
    kind: 'untrusted',
    say: 'This node was revoked from the network.',
    mend: 'Ask the operator of the coordinator.',
  },
  'credential-expired': {
    kind: 'untrusted',
    say: 'The credential of this node expired on {expired}.',
    mend: 'Ask the operator for a new invitation and join again.',
  },
  'old-boot': {
    kind: 'conflict',
    say: 'Boot number {boot} was used before (the last was {last}): this data folder was restored or cloned.',
    mend: 'If this folder replaces a lost node, run `galaxy-node rejoin` and start the node again. If the other copy is still in use, create a new node instead: run `galaxy-node init` in an empty folder, then join with a new invitation.',
  },
  restored: {
    kind: 'conflict',
    say: "This data folder does not match the node's last registered state: it was restored or cloned.",
    mend: 'If this folder replaces a lost node, run `galaxy-node rejoin` and start the node again. If the other copy is still in use, create a new node instead: run `galaxy-node init` in an empty folder, then join with a new invitation.',
  },
  'second-boot': {
    kind: 'conflict',
    say: 'Another running process is registered with the same key: this data folder was cloned.',
    mend: 'Stop one of the two processes, and create a new node in its place: run `galaxy-node init` in an empty folder, then join with a new invitation.',
  },
  'other-store': {
    kind: 'conflict',
    say: 'The node reconnected with a different store but the same boot number: this data folder was restored or cloned.',
    mend: 'If no other copy of this folder is in use, run `galaxy-node rejoin` and start the node again.',
  },
  'clock-skew': {
    kind: 'bad-request',
    say: "This node's clock differs from the coordinator's by {seconds} s; the limit is {max} s.",
    mend: 'Set the clock (for example with chrony or systemd-timesyncd) and start again.',
  },
  'protocol-version': {
    kind: 'bad-request',
    say: 'This node runs version {version}; the network needs at least {needed}.',
    mend: 'Update the node.',
  },
  'coordinator-version': {
    kind: 'bad-request',
    say: 'The coordinator runs version {version}; this node requires {needed} or later.',
    mend: 'Ask the network operator to upgrade the coordinator. Until then, run the previous version on this node.',
  },
  'member-version': {
    kind: 'bad-request',
    say: '{name} runs version {version}; this node requires its peers to run {needed} or later.',
    mend: 'Either upgrade every older machine to 0.6.0, or back up, stop all nodes, and upgrade the coordinator, its standby and then the nodes to 0.7.0.',
  },
  'no-reachable-url': {
    kind: 'bad-request',
    say: 'This network needs nodes with a public URL that the coordinator can reach: {reason}.',
    mend: 'Set publicUrl to an HTTPS address that reaches this node from outside.',
  },
});
