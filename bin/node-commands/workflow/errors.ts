/** What can go wrong with `galaxy-node workflow`, in one line for whoever typed it. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const workflowCommandErrors = defineErrors('workflow-command', {
  'no-file': { kind: 'not-found', say: 'There is no file {path}.', mend: 'Check the name.' },
  'not-fetched': {
    kind: 'bad-request',
    say: 'The workflow could not be downloaded: {reason}',
    mend: 'Check the address, or download the file yourself.',
  },
  'too-large': { kind: 'too-large', say: '{path} is too large for a workflow.', mend: 'Is it another file?' },
  'no-name': {
    kind: 'bad-request',
    say: '--input takes NAME=VALUE, not "{text}"; the workflow has {names}.',
    mend: 'NAME is one of these, or the number of its step.',
  },
  'unknown-input': {
    kind: 'bad-request',
    say: 'The workflow has no input "{name}"; it has {names}.',
    mend: 'Use one of these, or the number of its step.',
  },
  'missing-inputs': {
    kind: 'bad-request',
    say: 'The workflow also needs {names}.',
    mend: 'Give each with --input NAME=VALUE.',
  },
  'bad-input': {
    kind: 'bad-request',
    say: 'The input "{name}" {reason}.',
    mend: '`galaxy-node workflow check FILE` says what each input takes.',
  },
  'bad-datatype': {
    kind: 'bad-request',
    say: '--datatype "{text}" {reason}.',
    mend: 'Write NAME=TYPE once for an input with files, for example reads=fastqsanger.gz.',
  },
  'tools-missing': {
    isList: true,
    kind: 'bad-request',
    say: 'Tools of this workflow are not installed on the node: {tools}.',
    mend: 'Install them (`galaxy-node workflow install FILE`), or replace them in the workflow.{install}',
  },
  'folder-in-use': {
    kind: 'conflict',
    say: 'There is something in {path} already.',
    mend: 'Name an empty folder, or a new one: nothing is overwritten.',
  },
  'not-uploaded': { kind: 'bad-request', say: 'The node could not take {file}: {reason}.', mend: 'Check the file.' },
  refused: {
    isList: true,
    kind: 'bad-request',
    say: 'The node refused: {reason}',
    mend: 'Correct that, and run it again.',
  },
});
