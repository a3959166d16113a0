/** Errors of running an import. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const importRunErrors = defineErrors('import', {
  busy: {
    kind: 'conflict',
    say: 'Another import command is running on this node.',
    mend: 'Wait until it has ended. `galaxy-node import status` shows its progress.',
  },
  'not-readable': {
    kind: 'bad-request',
    say: 'The node, which runs as {user}, cannot read {file}: {reason}.',
    mend: "Give that user read access to Galaxy's configuration, database and files. The command's own permissions do not count.",
  },
  'no-users': {
    kind: 'bad-request',
    say: "Galaxy's database has no users, so there is nothing to import.",
    mend: 'Check that galaxy.yml names the right database, or give --database.',
  },
  'other-secret': {
    kind: 'conflict',
    say: 'The id_secret in {file} is not the one of the earlier runs, so every item would get another id.',
    mend: 'Put the earlier id_secret into that file, or into a copy of it. If the earlier one was wrong, see "Start again" in docs/start/from-galaxy.md.',
  },
  'not-erased': {
    kind: 'conflict',
    say: 'This server was imported with another id_secret, and {count} of those accounts still exist, such as {accounts}.',
    mend: 'To import it again, first erase each with `galaxy-node user erase ID --yes`. What their users have done here is lost.',
  },
  'older-database': {
    kind: 'conflict',
    say: "Galaxy's database is older than in the last run ({tables}). Importing it would withdraw what is newer.",
    mend: 'Check --database. If the newest rows were removed on purpose, give --accept-older.',
  },
  'too-many-accounts': {
    kind: 'too-large',
    say: 'Each of the {needed} new accounts needs a placement rule, and the network has room for {room}.',
    mend: 'Skip users with --mapping, or import at a standalone node and let it join afterwards.',
  },
  'not-one': {
    kind: 'bad-request',
    say: 'Exactly one unfinished import must be meant. The unfinished ones are: {servers}.',
    mend: 'Name one by its id: `galaxy-node import finish SERVER`.',
  },
  finished: {
    kind: 'conflict',
    say: 'The import of this server is finished. Another run would overwrite what its users have changed since.',
    mend: 'To fetch library datasets and tools that the import has missed, give --missed. Users can bring single histories over as archives.',
  },
  'not-finished': {
    kind: 'conflict',
    say: '--missed adds to a finished import, but this node has not finished one of this server.',
    mend: 'Leave out --missed, because an ordinary run brings everything. `galaxy-node import status` lists the imports.',
  },
  finishing: {
    kind: 'conflict',
    say: 'The import of this server was interrupted while its accounts were made writable.',
    mend: 'Run the command again with --finish.',
  },
  elsewhere: {
    kind: 'conflict',
    say: 'This server, or a copy of its database, was imported at another node.',
    mend: 'Continue the import at that node.',
  },
  'not-connected': {
    kind: 'unavailable',
    say: 'An import in a network needs the coordinator, which this node has not reached within {seconds} s.',
    mend: 'Run `galaxy-node doctor`, and repeat the command once the node is connected.',
  },
  'open-registration': {
    kind: 'conflict',
    say: 'The old server required a sign-in, but anybody can register at this node, and could then read its published items and libraries.',
    mend: 'Run `galaxy-node config set allowRegistration false`, or add --accept-open-registration.',
  },
  'unknown-kind': {
    kind: 'bad-request',
    say: '"{kind}" is not a kind of difference that can be accepted by count.',
    mend: 'Give --accept the kinds that the last run has printed.',
  },
  'not-rehearsal': {
    kind: 'conflict',
    say: 'This node was not set up for a rehearsal, so nothing was imported.',
    mend: 'Create one with `galaxy-node init --data FOLDER --set rehearsal=true`, and give that folder with --data.',
  },
  rehearsal: {
    kind: 'conflict',
    say: 'A node for a rehearsal cannot {action}.',
    mend: 'Use separate data folders for the rehearsal and for the real node.',
  },
  'rehearsal-in-place': {
    kind: 'bad-request',
    say: "A rehearsal does not adopt files in place, because its own files would then be the old server's.",
    mend: 'Leave out --in-place. To need less space, choose some users with --only.',
  },
  'rehearsal-option': {
    kind: 'conflict',
    say: 'With this value of {option}, the rehearsal could {risk}.',
    mend: 'Leave that option at its default on this node.',
  },
  'no-such-user': {
    kind: 'bad-request',
    say: 'The old server has no user "{login}".',
    mend: "Give --only a user's address or public name.",
  },
  conflicts: {
    kind: 'conflict',
    say: 'Nothing was imported, because the address or name of {users} cannot be used.',
    mend: 'Decide about each in a copy of {file}, and give that copy with --mapping.',
  },
  unfinished: {
    kind: 'conflict',
    say: 'This node cannot {action} while the import of {file} is unfinished.',
    mend: 'Finish it with `galaxy-node import galaxy {file} --finish`, or with `galaxy-node import finish` if the old server is gone.',
  },
});
