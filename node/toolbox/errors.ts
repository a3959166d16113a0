/**
 * Toolbox error definitions. A wrapper that fails to load is reported as a `ToolLoadProblem` and does not stop the
 * node.
 */
import { defineErrors } from '../../protocol/runtime/errors.js';
import { TemplateError } from './cheetah/template.js';

export const toolErrors = defineErrors('toolbox', {
  template: {
    kind: 'bad-request',
    say: 'The template at {file}, line {line}, cannot be rendered: {reason}.',
    mend: 'Check the tool parameters. If they are correct, the administrator needs to fix the wrapper and reload the tools.',
  },
  'unsafe-text': {
    kind: 'bad-request',
    say: 'The tool would copy special characters from {parameters} into {place}, where they could run as code.',
    mend: 'Remove characters such as quotes, $, &, ;, <, > and line breaks from the value, and run the tool again.',
  },
  'no-index': {
    kind: 'bad-request',
    say: 'The tool needs an index of dataset {hid}. {cause}',
    mend: '',
  },
  'incomplete-metadata': {
    kind: 'bad-request',
    say: 'The tool needs the metadata "{name}" of dataset {hid}, which could not be read in full from its file.',
    mend: 'Check that the file is complete and of the right datatype. If it exceeds a limit (docs/reference/limits.md), decompress or split it.',
  },
  'metadata-elsewhere': {
    kind: 'bad-request',
    say: 'The tool needs the metadata "{name}" of dataset {hid}, which has not reached this node.',
    mend: 'Run the job again.',
  },
  'too-many-options': {
    kind: 'bad-request',
    say: 'The parameter would have more than {max} options.',
    mend: 'Use a smaller dataset as their source.',
  },
  expression: {
    kind: 'bad-request',
    say: 'The expression at {file}, line {line}, cannot be evaluated: {reason}.',
    mend: 'Check the tool parameters. If they are correct, fix the tool definition (docs/tools/user-tools.md).',
  },
  'expression-failed': { kind: 'bad-request', say: '{tool} failed: {reason}.', mend: 'Check the inputs of the job.' },
  'expressions-busy': {
    kind: 'too-many',
    say: 'Too many jobs of user-defined tools are being prepared at the same time.',
    mend: 'Run the job again in a moment.',
  },
  'user-tools-off': {
    kind: 'forbidden',
    say: 'You are not allowed to add or run user-defined tools on this node.',
    mend: 'Ask the administrator for a role of the type user_tool_execute, or to change the option tools.userTools.',
  },
  'repeat-gaps': {
    kind: 'bad-request',
    say: 'The inputs skip more than {max} numbers among the entries of repeats.',
    mend: 'Number the entries of each repeat from 0, without a gap.',
  },
  'user-tool-help': {
    kind: 'bad-request',
    say: 'The help of a user-defined tool cannot be reStructuredText.',
    mend: 'Write it in Markdown, and set its format to markdown.',
  },
  'user-tool-unknown': {
    kind: 'not-found',
    say: 'You have no user-defined tool with the UUID {uuid}.',
    mend: 'List your tools with GET /api/unprivileged_tools.',
  },
  'user-tool-large': {
    kind: 'too-large',
    say: 'The tool definition is {bytes} bytes as JSON; the limit is {max}.',
    mend: 'Move large data out of the tool definition and into a dataset.',
  },
  'user-tools-many': {
    kind: 'too-many',
    say: 'You have reached the limit of {max} user-defined tools.',
    mend: 'Delete a tool that you no longer need.',
  },
  'dynamic-tool-unknown': {
    kind: 'not-found',
    say: 'The dynamic tool {id} was not found on this node.',
    mend: 'List the dynamic tools with GET /api/dynamic_tools.',
  },
  'dynamic-tools-many': {
    kind: 'too-many',
    say: 'This node has reached the limit of {max} dynamic tools.',
    mend: 'Install further tools from files with galaxy-node tool install.',
  },
  'tool-there': {
    kind: 'conflict',
    say: 'Version {version} of the tool {id} already exists on this node.',
    mend: 'Change the version of the new tool, or delete the existing tool.',
  },
  wrapper: {
    kind: 'bad-request',
    say: 'The wrapper {file}, line {line}, cannot be used: {reason}.',
    mend: 'Correct the wrapper and reload the tools.',
  },
  unsupported: {
    kind: 'not-implemented',
    say: 'The wrapper {file}, line {line}, uses {what}, which this node does not support.',
    mend: 'Remove the unsupported feature from the wrapper, or run the tool on a standard Galaxy server.',
  },
  profile: {
    kind: 'not-implemented',
    say: 'The wrapper {file}, line {line}, is written for Galaxy {profile}; this node supports profiles up to {newest}.',
    mend: 'Update this node, or use an older version of the tool.',
  },
  import: {
    kind: 'bad-request',
    say: 'The wrapper {file}, line {line}, cannot import {name}: {reason}.',
    mend: "Check that the macro file is in the tool's folder and that its name is correct, then reload the tools.",
  },
  recursion: {
    kind: 'bad-request',
    say: 'The wrapper {file}, line {line}, uses a recursive macro: {chain}.',
    mend: "Remove the macro's reference to itself and reload the tools.",
  },
  growth: {
    kind: 'bad-request',
    say: 'Macro expansion in the wrapper {file}, line {line}, exceeds a limit: {what}.',
    mend: "Reduce the size of the wrapper's macros and tokens, and reload the tools.",
  },
  folder: {
    kind: 'not-found',
    say: 'The tool folder {folder} cannot be read: {reason}.',
    mend: 'Create the folder or remove it from the configuration.',
  },
  sections: {
    kind: 'bad-request',
    say: 'The panel sections in {file} cannot be used: {reason}.',
    mend: 'The file must contain a list of {id, name, tools}. Correct it and reload the tools.',
  },
  'table-line': {
    kind: 'bad-request',
    say: 'Line {line} of {file} cannot be used for the data table {table}: {reason}.',
    mend: 'Correct the file; it is reloaded automatically.',
  },
  'table-unknown': {
    kind: 'not-found',
    say: 'There is no data table {table} on this node. Available tables: {known}.',
    mend: 'Define the table in tool-data/tool_data_table_conf.xml in the data folder.',
  },
  'table-row': {
    kind: 'bad-request',
    say: 'The row cannot be added to the data table {table}: {reason}.',
    mend: 'Correct the values and add the row again.',
  },
  path: {
    kind: 'internal',
    say: 'The path {path} contains a character that is not safe in a command line.',
    mend: 'Move the data folder to a path without quotes, backslashes, dollar signs or line breaks.',
  },
  'reference-unreadable': {
    kind: 'unavailable',
    say: 'The files of the reference data "{key}" ({table}) cannot be read at the moment.',
    mend: 'Try again later, or ask the administrator to check the disk that holds them.',
  },
  'line-missing': {
    kind: 'conflict',
    say: 'The data table {table} on this node has no entry "{key}".',
    mend: 'Choose other reference data, or ask the administrator to add the entry.',
  },
  programs: {
    kind: 'bad-request',
    say: 'The tool {tool} cannot run on this node: {missing} is not installed.',
    mend: 'Ask the administrator to install the software, or to set tools.environment or tools.container (docs/tools/dependencies.md).',
  },
  'program-version': {
    kind: 'bad-request',
    say: 'The tool {tool} cannot run on this node: {reason}.',
    mend: 'Another version of a program can give another result (docs/tools/dependencies.md).',
  },
  interactive: {
    kind: 'bad-request',
    say: 'The tool {tool} cannot run on this node: {reason}.',
    mend: 'Ask the administrator to set up interactive tools (docs/tools/interactive.md).',
  },
  unconfined: {
    kind: 'bad-request',
    say: 'The tool {tool} must run in a sandbox, and none is available on this node.',
    mend: 'Ask the administrator to install bubblewrap (the program bwrap), or to configure tools.container (docs/tools/user-tools.md).',
  },
  image: {
    kind: 'bad-request',
    say: 'The container image name {image} is not valid.',
    mend: 'Correct the name in the wrapper or in the option tools.container. Example: quay.io/biocontainers/samtools:1.20.',
  },
  install: {
    kind: 'bad-request',
    say: '{path} cannot be installed: {reason}.',
    mend: 'Nothing was changed. Fix the problem and repeat the installation.',
  },
  foreign: {
    kind: 'internal',
    say: 'The tool {tool} was not loaded by this toolbox.',
    mend: 'Look up the tool by its id in this toolbox.',
  },
});

/** A location in a wrapper or macro file. */
export interface WrapperSourcePosition {
  file: string;
  line: number;
  column?: number;
}

export const unsupportedFeatureError = (what: string, { file, line }: WrapperSourcePosition) =>
  toolErrors('unsupported', { file, line, what });
export const invalidWrapperError = (reason: string, { file, line, column }: WrapperSourcePosition) =>
  toolErrors('wrapper', { file, line, reason, ...(column === undefined ? {} : { column }) });

/**
 * Runs `work` and rethrows a `TemplateError` as `toolbox/template`. If `loading` is set, an unsupported construct is
 * reported as `toolbox/unsupported` instead.
 */
export function translateTemplateErrors<T>(loading: boolean, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    const { file, line, reason } = error;
    if (loading && error.fault === 'unsupported') throw toolErrors('unsupported', { file, line, what: reason });
    throw toolErrors('template', { file, line, reason }, { cause: error });
  }
}
