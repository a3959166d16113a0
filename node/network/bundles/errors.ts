import { defineErrors } from '../../../protocol/runtime/errors.js';

export const bundleErrors = defineErrors('bundle', {
  alone: {
    kind: 'bad-request',
    say: 'Bundles are exchanged between members of a network, and this node belongs to none.',
    mend: 'Join a network with `galaxy-node join`.',
  },
  unknown: {
    kind: 'not-found',
    say: 'No bundle matches "{name}" {where}.',
    mend: '`galaxy-node bundle list` shows the bundles, and the members that did not respond.',
  },
  ambiguous: {
    kind: 'bad-request',
    say: '"{name}" matches several bundles: {matches}.',
    mend: 'Name one of them by its id.',
    isList: true,
  },
  'no-source': {
    kind: 'not-found',
    say: 'This node has nothing called "{name}" to publish.',
    mend: 'Write tool:ID, repository:OWNER/NAME or data:TABLE/KEY. `galaxy-node bundle publish --all --dry-run` lists them.',
  },
  unpublishable: {
    kind: 'bad-request',
    say: '{name} cannot be published: {reason}.',
    mend: 'Correct this, and publish it again.',
  },
  invalid: {
    kind: 'untrusted',
    say: '{name} is not a valid bundle: {reason}.',
    mend: 'Nothing was installed. Tell the administrator who published it.',
  },
  consent: {
    kind: 'forbidden',
    say: '{name} from {institution} contains code, or text that a shell could run.',
    mend: 'If you trust that institution, add --allow-code.',
  },
  conflict: {
    kind: 'conflict',
    say: '{name} was not installed: {reason}.',
    mend: 'Remove or rename the local one first, or ask the publisher for another key or version.',
  },
  shadows: {
    kind: 'conflict',
    say: '{name} was not installed: requests that now get {tool} could get the tool of the bundle instead.',
    mend: 'If you want that, run `galaxy-node bundle install` with --allow-shadowing.',
  },
  changed: {
    kind: 'conflict',
    say: '{name} is on this node, but {reason}.',
    mend: 'Run `galaxy-node bundle remove` for it, then install or publish it again.',
  },
  'no-space': {
    kind: 'no-space',
    say: '{name} needs {needed} more, and the disk has {free} above storage.minFreeBytes.',
    mend: 'Free some space.',
  },
  'too-many': { kind: 'too-many', say: 'This node already has {max} bundles.', mend: 'Remove some of them.' },
  'no-institution': {
    kind: 'not-found',
    say: '"{institution}" is not among {known}.',
    mend: 'Give the name exactly as `galaxy-node bundle list` or `galaxy-node status` prints it.',
  },
});
