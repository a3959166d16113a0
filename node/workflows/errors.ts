/** Error definitions for workflows. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const workflowErrors = defineErrors('workflows', {
  'not-found': { kind: 'not-found', say: 'There is no {what} with id {id} on this node.', mend: 'Check the id.' },
  'not-accessible': {
    kind: 'forbidden',
    say: 'You do not have access to this workflow.',
    mend: 'If you were sent a link to the workflow, open that link first. Otherwise ask its owner to share it.',
  },
  'not-owner': {
    kind: 'not-owner',
    say: 'You do not own this workflow.',
    mend: 'Import a copy of the workflow and change the copy.',
  },
  'no-name': { kind: 'bad-request', say: 'A workflow needs a name.', mend: 'Enter a name.' },
  'bad-slug': {
    kind: 'bad-request',
    say: 'The URL name "{slug}" is invalid, or you already use it for another workflow.',
    mend: 'Choose a different name, using lower-case letters, digits and single hyphens.',
  },
  'not-a-workflow': {
    kind: 'bad-request',
    say: 'This is not a valid workflow: {reason}.',
    mend: 'Use a workflow exported from Galaxy: a .ga file, or YAML with "class: GalaxyWorkflow".',
  },
  'bad-step': {
    kind: 'bad-request',
    say: 'The workflow cannot be saved: {step} {reason}.',
    mend: 'Correct that step, then save or import the workflow again.',
  },
  'cannot-run': {
    kind: 'bad-request',
    say: 'The workflow cannot be run: {reason}.',
    mend: 'Fix the problem in the workflow editor, or ask your administrator to install any missing tools.',
  },
  'no-format2': {
    kind: 'bad-request',
    say: 'This imported workflow cannot be read here, so it cannot be converted to Format 2.',
    mend: 'Download it as a .ga file (style=ga), which has the original steps.',
  },
  'tools-missing': {
    isList: true,
    kind: 'bad-request',
    say: 'The workflow cannot be run, because these tools are not installed on this node: {tools}.',
    mend: '{install} You can also replace the tools in the workflow editor.',
  },
  'too-many': {
    kind: 'bad-request',
    say: 'You already have the maximum of {max} workflows, or versions of one workflow.',
    mend: 'Delete a workflow that you no longer need. If one has too many versions, edit a copy.',
  },
  'too-large': {
    kind: 'too-large',
    say: 'The workflow is too large: it has {bytes} bytes, and the limit is {max} (workflow.bytes).',
    mend: 'Split it into several workflows.',
  },
});
