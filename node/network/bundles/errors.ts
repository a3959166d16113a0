import { defineErrors } from '../../../protocol/runtime/errors.js';

export const toolOrDataBundleErrors = defineErrors('bundle', {
  alone: {
    kind: 'bad-request',
    say: 'Cannot exchange bundles, because this node is not in a network.',
    mend: 'Join a network with `galaxy-node join INVITATION`.',
  },
  unknown: {
    kind: 'not-found',
    say: 'No bundle matches "{name}" {where}.',
    mend: '`galaxy-node bundle list` shows the bundles, and the members that did not respond.',
  },
  ambiguous: {
    kind: 'bad-request',
    say: '"{name}" matches several bundles: {matches}.',
    mend: 'Specify one of these bundles by its id.',
    isList: true,
  },
  'no-source': {
    kind: 'not-found',
    say: 'This node has nothing called "{name}" to publish.',
    mend: 'Use tool:ID, repository:OWNER/NAME or data:TABLE/KEY. `galaxy-node bundle publish --all --dry-run` lists the names.',
  },
  unpublishable: {
    kind: 'bad-request',
    say: '{name} cannot be published: {reason}.',
    mend: 'Fix the problem, then run `galaxy-node bundle publish` again.',
  },
  'doubtful-file': {
    kind: 'forbidden',
    say: 'The tool {tool} is not sent to volunteers, because its bundle would contain {file}, which may not belong to it.',
    mend: 'Give the wrapper a folder of its own, and refer to its files as $__tool_directory__/NAME.',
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
    mend: 'Remove or rename the local tool or data first, or ask the publisher for another key or version.',
  },
  shadows: {
    kind: 'conflict',
    say: '{name} was not installed: its tool could take precedence over {tool}, which this node already has.',
    mend: 'To install it anyway, run `galaxy-node bundle install` with --allow-shadowing.',
  },
  changed: {
    kind: 'conflict',
    say: '{name} is on this node, but {reason}.',
    mend: 'Run `galaxy-node bundle remove` for it, then install or publish it again.',
  },
  'no-space': {
    kind: 'no-space',
    say: '{name} needs {needed} more disk space, but only {free} is available above storage.minFreeBytes.',
    mend: 'Free some disk space, then install the bundle again.',
  },
  'too-many': {
    kind: 'too-many',
    say: 'This node already has the maximum of {max} bundles.',
    mend: 'Remove unused bundles with `galaxy-node bundle remove`.',
  },
  'not-probed': {
    kind: 'forbidden',
    say: 'The sponsor has offered this volunteer no job that needs this tool or reference data.',
    mend: 'The volunteer asks again when it is offered one.',
  },
  'no-institution': {
    kind: 'not-found',
    say: '"{institution}" is not among {known}.',
    mend: 'Give the name exactly as `galaxy-node bundle list` or `galaxy-node status` prints it.',
  },
});
