import { defineErrors } from '../../protocol/runtime/errors.js';
// Only an error's code crosses the wire, so a volunteer needs the sponsor's catalogue to show its text and remedy.
import '../jobs/volunteers/errors.js';

export const volunteerMachineErrors = defineErrors('volunteer-machine', {
  'no-sandbox': {
    kind: 'unavailable',
    say: 'This machine cannot volunteer, because jobs would not be sandboxed: {cause}.',
    mend: '{remedy}',
  },
  'other-folder': {
    kind: 'bad-request',
    say: '{folder} belongs to a {found}, not to a volunteer.',
    mend: 'Leave out --data, or choose a new folder with it.',
  },
  'not-enrolled': {
    kind: 'bad-request',
    say: 'There is no volunteer in {folder} yet.',
    mend: 'Run `galaxy-node volunteer` and paste the invitation, or choose another folder with --data.',
  },
  'not-running': {
    kind: 'unavailable',
    say: 'No volunteer is running on {folder}.',
    mend: 'Start it with `galaxy-node volunteer`, or choose another folder with --data.',
  },
  'in-use': {
    kind: 'conflict',
    say: 'A volunteer is already running on {folder}, as process {pid}.',
    mend: 'Stop it with `galaxy-node volunteer stop`, or choose another folder with --data.',
  },
  'other-sponsor': {
    kind: 'conflict',
    say: 'The volunteer in {folder} works for another node, of {institution}.',
    mend: 'Delete that folder, or choose another one with --data.',
  },
  'invitation-argument': {
    kind: 'bad-request',
    say: 'The invitation was given on the command line, where every user of this machine can read it.',
    mend: 'Run `galaxy-node volunteer` and paste it, pipe it to the command, or use --invitation-file.',
  },
  'invitation-unreadable': {
    kind: 'bad-request',
    say: 'The invitation cannot be read from {source}: {reason}.',
    mend: 'Save the line that `galaxy-node pool invite` printed in a file, and name it with --invitation-file.',
  },
  'not-admitted': {
    kind: 'forbidden',
    say: '{url} does not admit this machine. The invitation has probably expired, or was used up or withdrawn.',
    mend: "Ask the institution's administrator for a new one. If it is new, check that no proxy blocks the address.",
  },
  copied: {
    kind: 'conflict',
    say: 'A copy of {folder} is already volunteering as {name}, for example on a machine made from the same image.',
    mend: 'Delete the folder on this machine, and start again with an invitation. Leave the folder out of images.',
  },
  revoked: {
    kind: 'forbidden',
    say: "{institution} has revoked this volunteer. Its users' files were deleted from this machine.",
    mend: 'Delete {folder} to free the rest of the space, or to start again with a new invitation.',
  },
});
