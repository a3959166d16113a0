/**
 * Builds the command for a job of a user-defined tool, evaluating its expressions in the isolate. Writes and starts
 * nothing.
 */
import { join } from 'node:path';
import { toolErrors } from '../errors.js';
import type { LoadedTool, UserDefinedToolCommandTemplate } from '../loaded.js';
import type { ExpandedJobParameters, RenderedJobCommand, ToolParameterDataLookup } from '../tool.js';
import { type EvaluatedJsExpression, type JavaScriptIsolate, JS_ISOLATE_LIMITS } from './evaluation.js';
import type { EmbeddedJsExpression, TextOrJsExpression } from './expression.js';
import { addTaintMarks, splitByTaint, TAINTED_CHARACTER_SETS } from './marks.js';
import { buildExpressionInputs, type TextAndPathTaintFunctions } from './runtime-inputs.js';
import { buildSafeShellScript, type ShellScriptFragment } from './shell-text.js';

export interface UserToolJobPathsAndResources {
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
export async function prepareUserToolCommand(
  isolate: JavaScriptIsolate,
  tool: LoadedTool,
  command: UserDefinedToolCommandTemplate,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
  files: UserToolJobPathsAndResources,
): Promise<RenderedJobCommand> {
  const { inputPath, workFolder } = files;
  const inputs = (clean: TextAndPathTaintFunctions) =>
    JSON.stringify(buildExpressionInputs(tool.inputs, job, { context, inputPath, clean }));
  const plain = inputs({ text: (text) => text, path: (path) => path });
  if (plain.length > JS_ISOLATE_LIMITS.inputBytes) {
    const { file } = tool;
    throw toolErrors('expression', {
      file,
      line: 1,
      reason: `its inputs exceed ${JS_ISOLATE_LIMITS.inputBytes} bytes`,
    });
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
    marked: TAINTED_CHARACTER_SETS.map((marking) =>
      inputs({ text: (text) => addTaintMarks(text, marking), path: (path) => addTaintMarks(path, 'special') }),
    ),
    runtime: JSON.stringify(runtime),
  });
  const resultOf = (expression: EmbeddedJsExpression) => values.get(expression) as EvaluatedJsExpression;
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
export async function checkUserToolExpressionSyntax(
  isolate: JavaScriptIsolate,
  command: UserDefinedToolCommandTemplate,
): Promise<void> {
  const expressions = expressionsOf(command);
  const emptyInputs = { plain: '{}', marked: [], runtime: '{}' };
  await evaluateAll(isolate, command, expressions, { ...emptyInputs, checkOnly: true });
}

/** Lists the expressions in the command and then in the config files. */
function expressionsOf({ parts, configFiles }: UserDefinedToolCommandTemplate): EmbeddedJsExpression[] {
  const all = [parts, ...configFiles.map((file) => file.parts)].flat();
  return all.flatMap((part) => ('expression' in part ? [part.expression] : []));
}

async function evaluateAll(
  isolate: JavaScriptIsolate,
  { libraries }: UserDefinedToolCommandTemplate,
  expressions: readonly EmbeddedJsExpression[],
  inputs: { plain: string; marked: string[]; runtime: string; checkOnly?: boolean },
): Promise<Map<EmbeddedJsExpression, EvaluatedJsExpression>> {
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
  return new Map(expressions.map((expression, index) => [expression, result.values[index] as EvaluatedJsExpression]));
}

function shellPart(
  part: TextOrJsExpression,
  resultOf: (expression: EmbeddedJsExpression) => EvaluatedJsExpression,
): ShellScriptFragment {
  if ('text' in part) return part;
  const { plain, marked, isText } = resultOf(part.expression);
  return { pieces: splitByTaint(plain, marked, isText), spot: part.expression.spot };
}
