/**
 * Builds the command for a job of a user-defined tool, evaluating its expressions in the isolate. Writes and starts
 * nothing.
 */
import { join } from 'node:path';
import { toolErrors } from '../errors.js';
import type { LoadedTool, UserToolCommand } from '../loaded.js';
import type { ExpandedJob, PreparedCommand, ToolContext } from '../tool.js';
import { type EvaluatedExpression, ISOLATE_LIMITS, type Isolate } from './evaluation.js';
import type { Expression, TextOrExpression } from './expression.js';
import { addTaintMarks, splitByTaint, TAINT_MODES } from './marks.js';
import { buildExpressionInputs, type InputTransforms } from './runtime-inputs.js';
import { buildSafeShellScript, type ShellPart } from './shell-text.js';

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
  command: UserToolCommand,
  job: ExpandedJob,
  context: ToolContext,
  files: UserCommandFiles,
): Promise<PreparedCommand> {
  const { inputPath, workFolder } = files;
  const inputs = (clean: InputTransforms) =>
    JSON.stringify(buildExpressionInputs(tool.inputs, job, { context, inputPath, clean }));
  const plain = inputs({ text: (text) => text, path: (path) => path });
  if (plain.length > ISOLATE_LIMITS.inputBytes) {
    const { file } = tool;
    throw toolErrors('expression', { file, line: 1, reason: `its inputs exceed ${ISOLATE_LIMITS.inputBytes} bytes` });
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
    // Paths come from the node, so only their shell metacharacters need taint marks; the data folder's name may contain
    // some.
    marked: TAINT_MODES.map((marking) =>
      inputs({ text: (text) => addTaintMarks(text, marking), path: (path) => addTaintMarks(path, 'special') }),
    ),
    runtime: JSON.stringify(runtime),
  });
  const resultOf = (expression: Expression) => values.get(expression) as EvaluatedExpression;
  const { script, shown } = buildSafeShellScript(command.parts.map((part) => shellPart(part, resultOf)));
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
export async function checkExpressions(isolate: Isolate, command: UserToolCommand): Promise<void> {
  const expressions = expressionsOf(command);
  const emptyInputs = { plain: '{}', marked: [], runtime: '{}' };
  await evaluateAll(isolate, command, expressions, { ...emptyInputs, checkOnly: true });
}

/** Lists the expressions in the command and then in the config files. */
function expressionsOf({ parts, configFiles }: UserToolCommand): Expression[] {
  const all = [parts, ...configFiles.map((file) => file.parts)].flat();
  return all.flatMap((part) => ('expression' in part ? [part.expression] : []));
}

async function evaluateAll(
  isolate: Isolate,
  { libraries }: UserToolCommand,
  expressions: readonly Expression[],
  inputs: { plain: string; marked: string[]; runtime: string; checkOnly?: boolean },
): Promise<Map<Expression, EvaluatedExpression>> {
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
  return new Map(expressions.map((expression, index) => [expression, result.values[index] as EvaluatedExpression]));
}

function shellPart(part: TextOrExpression, resultOf: (expression: Expression) => EvaluatedExpression): ShellPart {
  if ('text' in part) return part;
  const { plain, marked, isText } = resultOf(part.expression);
  return { pieces: splitByTaint(plain, marked, isText), spot: part.expression.spot };
}
