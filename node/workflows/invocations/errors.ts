/** Error definitions for workflow invocations. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const invocationErrors = defineErrors('invocations', {
  'not-found': { kind: 'not-found', say: 'There is no {what} with id {id} on this node.', mend: 'Check the id.' },
  'cannot-run': {
    isList: true,
    kind: 'bad-request',
    say: 'The workflow cannot be run: {reason}.',
    mend: 'Correct this in the run form or the workflow editor, then run the workflow again.',
  },
  'cannot-free': {
    kind: 'conflict',
    say: 'The intermediates of this run cannot be freed, because {reason}.',
    mend: 'You can still delete and purge single datasets in its history.',
  },
  // The workflow's author wrote the message for its users, so nothing is added to it.
  'rejected-value': { kind: 'bad-request', say: '{label}: {message}', mend: '' },
  'foreign-data': {
    kind: 'bad-request',
    say: 'The workflow cannot be run: {place} names data that you did not choose, and you did not write that part of the workflow.',
    mend: 'Choose the data yourself, in the expanded run form or in the inputs or parameters of the request.',
  },
  'foreign-target': {
    kind: 'bad-request',
    say: 'The workflow cannot be run: it would export your data to {uri}, which you did not choose.',
    mend: 'Choose the target folder yourself, in the expanded run form or in the inputs or parameters of the request.',
  },
  'withheld-link': {
    kind: 'bad-request',
    say: 'The workflow cannot be run: {place} needs a link to {link}, whose password or token stays with the author.',
    mend: 'Supply the file or your own link, in the expanded run form, the request or your copy of the workflow.',
  },
  'tools-missing': {
    isList: true,
    kind: 'bad-request',
    say: 'Workflow was not invoked; the following required tools are not installed: {tools}.',
    mend: 'Ask the administrator of this node to install them, or replace them in the workflow.{install}',
  },
  'no-pdf': {
    kind: 'bad-request',
    say: 'This node cannot generate PDF reports.',
    mend: 'Open the invocation report and print it to PDF from your browser.',
  },
  'no-reports': {
    kind: 'forbidden',
    say: 'The report was not sent, because this node is not configured to e-mail error reports.',
    mend: 'Contact the administrator directly, and include the invocation id.',
  },
  'not-shareable': {
    kind: 'bad-request',
    say: 'This run cannot be shared, because its history or workflow is deleted, or the workflow is not yours.',
    mend: 'Restore them, or export the run instead.',
  },
  'no-marked-outputs': {
    kind: 'bad-request',
    say: 'This workflow marks no outputs, so "Keep only the marked outputs" would keep nothing.',
    mend: 'Mark its results in the workflow editor, or run it without this choice.',
  },
  'not-paused': {
    kind: 'bad-request',
    say: 'Step {step} of this invocation is not waiting for a review.',
    mend: 'Only pause steps can be reviewed, and only while the invocation is running.',
  },
});
