/**
 * Builds the command for a job of a user-defined tool, evaluating its expressions in the isolate. Writes and starts
 * nothing.
 */
import { join } from 'node:path';
import { toolErrors } from '../errors.js';
import type { LoadedTool, UserCommand } from '../loaded.js';
import type { ExpandedJob, PreparedCommand, ToolContext } from '../tool.js';
import { type Evaluated, type Isolate, LIMITS } from './evaluation.js';
import type { Expression, Part } from './expression.js';
import { MARKINGS, mark, piecesOf } from './marks.js';
import { type Clean, runtimeInputs } from './runtime-inputs.js';
import { type ShellPart, shellText } from './shell-text.js';

export interface UserCommandFiles {
  inputPath(dataset: string): string;
  workFolder: string;
  cores?: number;
  memoryMb?: number;
}

const CONFIG_FOLDER = '.configs';

/**
 * Evaluates a user-defined tool's expressions and returns the job's script and config files.
 * @throws `toolbox/expression`
 */
export async function prepareUserCommand(
  isolate: Isolate,
  tool: LoadedTool,
  command: UserCommand,
  job: ExpandedJob,
  context: ToolContext,
  files: UserCommandFiles,
): Promise<PreparedCommand> {
  const { inputPath, workFolder } = files;
  const inputs = (clean: Clean) => JSON.stringify(runtimeInputs(tool.inputs, job, { context, inputPath, clean }));
  const plain = inputs({ text: (text) => text, path: (path) => path });
  if (plain.length > LIMITS.inputBytes) {
    const { file } = tool;
    throw toolErrors('expression', { file, line: 1, reason: `its inputs exceed ${LIMITS.inputBytes} bytes` });
  }
  const expressions = expressionsOf(command);
  const runtime = {
    outdir: workFolder,
    tmpdir: '/tmp',
    cores: files.cores ?? 1,
    ram: files.memoryMb ?? 0,
  };
  const values = await evaluateAll(isolate, command, expressions, {
    plain,
    // Paths come from the node, so only their special characters need marking; the data folder's name may contain some.
    marked: MARKINGS.map((marking) =>
      inputs({ text: (text) => mark(text, marking), path: (path) => mark(path, 'special') }),
    ),
    runtime: JSON.stringify(runtime),
  });
  const resultOf = (expression: Expression) => values.get(expression) as Evaluated;
  const { script, shown } = shellText(command.parts.map((part) => shellPart(part, resultOf)));
  const configFiles = command.configFiles.map(({ name, filename, parts }) => ({
    path: filename ? join(workFolder, filename) : join(workFolder, CONFIG_FOLDER, name),
    text: parts.map((part) => ('text' in part ? part.text : resultOf(part.expression).plain)).join(''),
  }));
  return {
    // Always run under sh: bash evaluates arithmetic in places where sh sees plain words.
    script: `#!/bin/sh\nset -e\n${script}\n`,
    commandLine: shown,
    configFiles,
    environment: {},
    failureRules: tool.failureRules,
    ...(tool.confine ? { confine: tool.confine } : {}),
    home: tool.home,
    providedMetadataFile: tool.providedMetadataFile,
  };
}

/**
 * Checks the syntax of a tool's expressions without running them.
 * @throws `toolbox/expression`
 */
export async function checkExpressions(isolate: Isolate, command: UserCommand): Promise<void> {
  const expressions = expressionsOf(command);
  const emptyInputs = { plain: '{}', marked: [], runtime: '{}' };
  await evaluateAll(isolate, command, expressions, { ...emptyInputs, checkOnly: true });
}

/** Lists the expressions in the command and then in the config files. */
function expressionsOf({ parts, configFiles }: UserCommand): Expression[] {
  const all = [parts, ...configFiles.map((file) => file.parts)].flat();
  return all.flatMap((part) => ('expression' in part ? [part.expression] : []));
}

async function evaluateAll(
  isolate: Isolate,
  { libraries }: UserCommand,
  expressions: readonly Expression[],
  inputs: { plain: string; marked: string[]; runtime: string; checkOnly?: boolean },
): Promise<Map<Expression, Evaluated>> {
  if (expressions.length === 0) return new Map();
  const result = await isolate.evaluate({
    ...inputs,
    libraries: libraries.map(({ code }) => code),
    expressions: expressions.map(({ kind, code }) => ({ kind, code })),
  });
  if ('fault' in result) {
    const { where, index, line, reason } = result.fault;
    const spot = where === 'library' ? libraries[index] : expressions[index]?.spot;
    throw toolErrors('expression', { file: spot?.file ?? '', line: (spot?.line ?? 1) + line, reason });
  }
  return new Map(expressions.map((expression, index) => [expression, result.values[index] as Evaluated]));
}

function shellPart(part: Part, resultOf: (expression: Expression) => Evaluated): ShellPart {
  if ('text' in part) return part;
  const { plain, marked, isText } = resultOf(part.expression);
  return { pieces: piecesOf(plain, marked, isText), spot: part.expression.spot };
}
