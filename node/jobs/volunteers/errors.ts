/** The errors of a sponsor towards its volunteers and its administrator. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const sponsorErrors = defineErrors('sponsor', {
  'bad-invitation': {
    kind: 'forbidden',
    say: 'The invitation cannot be used: {reason}.',
    mend: "Ask the institution's administrator for a new one.",
  },
  // An outdated volunteer does not know this code and shows only `say`, so that includes the remedy.
  outdated: {
    kind: 'forbidden',
    say: 'This volunteer is refused, because its sponsor runs release {sponsor} and admits none before {oldest}. Upgrade it to {oldest}, or directly to {sponsor}, and start it again. An invitation that it was given has not been used.',
    mend: 'See docs/start/volunteer-service.md.',
  },
  'not-enrolled': {
    kind: 'forbidden',
    say: 'This machine is not a volunteer of this node.',
    mend: 'Start "galaxy-node volunteer" with a new invitation.',
  },
  copied: {
    kind: 'conflict',
    say: 'Another machine is connected as the volunteer {name}, so one of the two runs from a copy of its folder.',
    mend: 'Delete the copied folder, and enrol each machine with an invitation.',
  },
  'not-found': {
    kind: 'not-found',
    say: 'This node has no volunteer or invitation "{name}".',
    mend: 'List them with "galaxy-node pool status".',
  },
  revoked: {
    kind: 'conflict',
    say: 'The volunteer {name} has been revoked, which is permanent.',
    mend: 'Send its owner a new invitation, to be used with an empty folder.',
  },
  'too-many': {
    kind: 'too-many',
    say: 'A node can have at most {max} volunteers, including those that open invitations would admit.',
    mend: 'Revoke machines or invitations that are no longer used.',
  },
  'no-group': {
    kind: 'not-found',
    say: 'This node has no group "{group}".',
    mend: 'Create the group in the Admin panel first, or check its spelling.',
  },
  'no-address': {
    kind: 'bad-request',
    say: 'This node does not know the address at which volunteers can reach it.',
    mend: 'Set the option publicUrl, or give the address with --url.',
  },
  'bad-result': {
    kind: 'bad-request',
    say: "The volunteer's result cannot be used: {reason}.",
    mend: 'Nothing is needed. The job runs again at a node.',
  },
});
