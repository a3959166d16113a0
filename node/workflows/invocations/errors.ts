/** What can go wrong with invocations, in words for the person who runs a workflow. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const invocationErrors = defineErrors('invocations', {
  'not-found': { kind: 'not-found', say: 'There is no {what} with id {id} here.', mend: 'Check the id.' },
  'cannot-run': {
    isList: true,
    kind: 'bad-request',
    say: 'The workflow cannot be run: {reason}.',
    mend: 'Correct the request, or the workflow, and run it again.',
  },
  'tools-missing': {
    isList: true,
    kind: 'bad-request',
    say: 'Workflow was not invoked; the following required tools are not installed: {tools}.',
    mend: 'Ask the administrator of this node to install them, or replace them in the workflow.{install}',
  },
  'no-pdf': {
    kind: 'bad-request',
    say: 'This node makes no PDF of a report.',
    mend: 'Open the report of the invocation, and print it from the browser.',
  },
  'no-reports': {
    kind: 'forbidden',
    say: 'The report was not sent: this node sends no e-mail about errors.',
    mend: 'Tell its administrator in another way, with the id of the invocation.',
  },
  'not-paused': {
    kind: 'bad-request',
    say: 'Step {step} of this invocation waits for nobody.',
    mend: 'Only a pause can be answered, and only while the invocation is under way.',
  },
});
