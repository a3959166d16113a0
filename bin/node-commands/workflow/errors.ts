/** Errors of the `galaxy-node workflow` commands. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const workflowCommandErrors = defineErrors('workflow-command', {
  'no-file': { kind: 'not-found', say: 'There is no file {path}.', mend: 'Check the path.' },
  'not-fetched': {
    kind: 'bad-request',
    say: 'The workflow could not be downloaded: {reason}',
    mend: 'Check the address, or download the file yourself.',
  },
  'too-large': {
    kind: 'too-large',
    say: '{path} is too large for a workflow.',
    mend: 'Check that this is the workflow file.',
  },
  'no-name': {
    kind: 'bad-request',
    say: '--input expects NAME=VALUE, but got "{text}". The workflow has {names}.',
    mend: "For NAME, use an input's name or its step number.",
  },
  'unknown-input': {
    kind: 'bad-request',
    say: 'The workflow has no input "{name}"; it has {names}.',
    mend: "Use an input's name or its step number.",
  },
  'missing-inputs': {
    kind: 'bad-request',
    say: 'Required workflow inputs are missing: {names}.',
    mend: 'Give each with --input NAME=VALUE.',
  },
  'bad-input': {
    kind: 'bad-request',
    say: 'The input "{name}" {reason}.',
    mend: '`galaxy-node workflow check FILE` shows what each input expects.',
  },
  'bad-datatype': {
    kind: 'bad-request',
    say: '--datatype "{text}" {reason}.',
    mend: 'Write NAME=TYPE once for an input with files, for example reads=fastqsanger.gz.',
  },
  'bad-dbkey': {
    kind: 'bad-request',
    say: '--dbkey "{text}" {reason}.',
    mend: 'Write NAME=BUILD once for an input with files, for example alignments=hg38.',
  },
  'tools-missing': {
    isList: true,
    kind: 'bad-request',
    say: 'Tools of this workflow are not installed on the node: {tools}.',
    mend: 'Install them (`galaxy-node workflow install FILE`), or replace them in the workflow.{install}',
  },
  'cannot-run': {
    isList: true,
    kind: 'bad-request',
    say: 'The workflow cannot be run: {reason}.',
    mend: 'Nothing was uploaded. `galaxy-node workflow install FILE` installs the exact tools and their programs; --allow-tool-state-corrections replaces invalid stored values with defaults.',
  },
  'folder-in-use': {
    kind: 'conflict',
    say: 'The output folder {path} is not empty.',
    mend: 'Pass a new or empty folder to --output. Existing files are never overwritten.',
  },
  'not-uploaded': {
    kind: 'bad-request',
    say: 'Could not upload {file} to the node: {reason}.',
    mend: 'Check the file.',
  },
  'stray-files': {
    isList: true,
    kind: 'bad-request',
    say: 'The run was not started, because the input "{name}" takes {formats}, and its folder also has {files}.',
    mend: 'Move other files out of the folder. If they are samples, give their datatype with --datatype NAME=TYPE.',
  },
  'bad-run': {
    kind: 'bad-request',
    say: '"{text}" is not the id or the address of a workflow run.',
    mend: "Use the address that `galaxy-node workflow run` prints, or that of the run's page.",
  },
  'no-sample-table': {
    kind: 'not-implemented',
    say: 'The running node is too old to show or change a run by sample.',
    mend: 'Restart the node, so that it runs this version.',
  },
  'bad-samples': {
    isList: true,
    kind: 'bad-request',
    say: 'The run was not changed: {reason}.',
    mend: '`galaxy-node workflow samples RUN` lists its samples.',
  },
  'change-refused': {
    isList: true,
    kind: 'bad-request',
    say: 'The node rejected the change: {reason}',
    mend: '`galaxy-node workflow samples RUN` shows the run as it is now.',
  },
  refused: {
    isList: true,
    kind: 'bad-request',
    say: 'The node rejected the request: {reason}',
    mend: 'Correct the workflow or its inputs, and run the command again.',
  },
});
