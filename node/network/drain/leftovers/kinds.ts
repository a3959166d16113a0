/** The kinds of leftovers. Their names are typed after `drain --accept` and signed into receipts, so they never change. */

export interface DrainLeftoverKind {
  /** What the items are and what happens to them, as a sentence. */
  problem: string;
  /** How to save the items instead of accepting their loss. */
  remedy: string;
}

const SUCCESSOR = 'let another node of this institution join';
const CANCEL_FIRST = 'A draining node starts no jobs, so cancel a running drain before you wait.';

export const DRAIN_LEFTOVER_KINDS = {
  'stranded-accounts': {
    problem:
      'These accounts work only on this node, because the network has another account with their address or public name. Nobody could sign in to them.',
    remedy:
      'Ask each user to choose another address or name in the preferences, which makes the account movable. Or save its data with `galaxy-node export FOLDER --user ADDRESS`.',
  },
  'anonymous-data': {
    problem: 'Visitors without an account created these datasets before this node joined. They would lose them.',
    remedy: 'Let the visitors register or sign in from the same browser, which moves their data to an account.',
  },
  'linked-files': {
    problem: 'These datasets only refer to files on this machine, which are never copied. Nobody could read them.',
    remedy: 'Ask their owners to import a copy, and to purge the linked dataset.',
  },
  'deferred-datasets': {
    problem:
      "These datasets have not been fetched from this institution's file sources. No other node could fetch them.",
    remedy: `Ask their owners to fetch them and to purge the deferred dataset, or ${SUCCESSOR} with the same sources.`,
  },
  'user-folders': {
    problem: "These users' folders have files. They stay on their disk, but no other node would offer them.",
    remedy: `Ask the users to import the files and then empty the folders, or ${SUCCESSOR} with the same folders.`,
  },
  'source-secrets': {
    problem: "No other serving node has the key to the secrets of these users' own file sources.",
    remedy: `Ask the users to let the sources follow their accounts, or ${SUCCESSOR} while this one runs.`,
  },
  'sign-in': {
    problem: 'These users sign in through this institution, and no other of its nodes would sign them in.',
    remedy: `Keep this node running, and ${SUCCESSOR} with the same settings for signing in.`,
  },
  exports: {
    problem: 'These exports are unfinished, and would fail at another institution.',
    remedy: `Wait until they have finished, or ${SUCCESSOR} with the same file sources. ${CANCEL_FIRST}`,
  },
  'needed-tools': {
    problem: 'Unfinished jobs and workflows need these tools or reference data, which no other serving node has.',
    remedy: `Install them on another node, or wait until the work has finished. ${CANCEL_FIRST}`,
  },
  backups: {
    problem: 'These backups, exports or other data folders are inside the data folder, and would be deleted with it.',
    remedy: 'Move them out of the data folder.',
  },
} as const satisfies Record<string, DrainLeftoverKind>;

export type DrainLeftoverName = keyof typeof DRAIN_LEFTOVER_KINDS;

export const DRAIN_LEFTOVER_NAMES = Object.keys(DRAIN_LEFTOVER_KINDS) as DrainLeftoverName[];
