/** What can go wrong with workflows. */
import { defineErrors } from '../../protocol/runtime/errors.js';

export const workflowErrors = defineErrors('workflows', {
  'not-found': { kind: 'not-found', say: 'There is no {what} with id {id} here.', mend: 'Check the id.' },
  'not-accessible': {
    kind: 'forbidden',
    say: 'You may not read this workflow.',
    mend: 'If you were sent a link to it, open that link first. Otherwise ask its owner to share it.',
  },
  'not-owner': { kind: 'not-owner', say: 'You do not own this workflow.', mend: 'Import it, and change your copy.' },
  'no-name': { kind: 'bad-request', say: 'A workflow needs a name.', mend: 'Send a name that is not empty.' },
  'bad-slug': {
    kind: 'bad-request',
    say: 'The address "{slug}" cannot be used, or another of your workflows has it.',
    mend: 'Choose another, of lower-case letters, digits and single hyphens.',
  },
  'not-a-workflow': {
    kind: 'bad-request',
    say: 'This is no workflow: {reason}.',
    mend: 'Send a workflow as Galaxy exports it: a .ga file, or YAML with "class: GalaxyWorkflow".',
  },
  'bad-step': {
    kind: 'bad-request',
    say: 'The workflow cannot be kept: {step} {reason}.',
    mend: 'Correct that step, and send the workflow again.',
  },
  'cannot-run': {
    kind: 'bad-request',
    say: 'The workflow cannot be run: {reason}.',
    mend: 'Correct that in the workflow, or ask your administrator for the tools.',
  },
  'tools-missing': {
    isList: true,
    kind: 'bad-request',
    say: 'The workflow cannot be run: these tools are not installed here: {tools}.',
    mend: 'Correct that in the workflow, or ask your administrator for the tools.{install}',
  },
  'too-many': { kind: 'bad-request', say: 'There are {max} workflows already.', mend: 'Change one of them.' },
  'too-large': {
    kind: 'too-large',
    say: 'The workflow has {bytes} bytes, and one may have {max}.',
    mend: 'Split it into several workflows.',
  },
});
