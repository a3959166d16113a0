/**
 * This folder is a sandboxed interpreter for the Cheetah templates in Galaxy wrappers. This file and values.ts are its
 * public interface. Compiling rejects unsupported constructs with their location; rendering can only reach the
 * variables passed in. Differences from Cheetah are in docs/reference/cheetah.md.
 * The real Cheetah is not used, because it compiles templates to Python with full access to the process.
 */

import { isPythonBuiltin } from './builtins.js';
import { PythonExpressionCompiler } from './compile-expression.js';
import { TemplateStatementCompiler } from './compile-statement.js';
import { CheetahTemplateParseContext } from './context.js';
import {
  createUnsupportedCheetahError,
  type TemplateLocation,
  templateSyntaxError,
  typeError,
  UnlocatedTemplateError,
  withTemplateLocation,
} from './errors.js';
import { PythonExpressionParser } from './expression.js';
import { PythonLexer } from './lexer.js';
import {
  type CheetahEvaluationStepBudget,
  type CheetahInterpreterLimits,
  CheetahInterpreterState,
  type TemplateVariables,
} from './machine.js';
import { resolveTemplateImport } from './modules.js';
import { CheetahTemplateParser } from './parser.js';
import type { CheetahTemplateScratchSpace } from './scratch.js';
import { parsePythonBlock } from './statement.js';
import type { PythonExpressionNode } from './syntax.js';
import { type CallArguments, getPythonTypeName, PyCallable, type PyValue, type TemplateFileAccess } from './values.js';

export type { TemplateErrorKind, TemplateLocation } from './errors.js';
export { TemplateError } from './errors.js';
export type { CheetahInterpreterLimits, TemplateVariables } from './machine.js';
export { CheetahTemplateScratchSpace } from './scratch.js';
export { str } from './text.js';
export type { TemplateFileAccess } from './values.js';
export { isPythonBuiltin };

export const DEFAULT_CHEETAH_LIMITS: CheetahInterpreterLimits = {
  stepsMax: 2_000_000,
  outputCharsMax: 2 * 1024 * 1024,
  valueUnitsMax: 1024 * 1024,
  builtUnitsMax: 20_000_000,
  callDepthMax: 100,
};

export interface TemplateCompileOptions {
  /** Which Python the template was written for; 3 unless the wrapper's profile says otherwise. */
  python?: 2 | 3;
}

/** Options for rendering a template. Omitted limits have their default values. */
export interface TemplateRenderOptions extends Partial<CheetahInterpreterLimits> {
  /** Answers file queries such as `os.path.exists`. */
  files?: TemplateFileAccess;
  /** Random numbers and temporary files, shared by all templates of a job. */
  scratch?: CheetahTemplateScratchSpace;
  /** Allowlist of the template sources that `#include source=` may render. */
  includes?: readonly string[];
  /** A step budget shared by several renderings. It applies in addition to `stepsMax`. */
  effort?: CheetahEvaluationStepBudget | undefined;
}

export interface CompiledCheetahTemplate {
  /**
   * Renders the template with the given variables.
   * @throws `TemplateError`
   */
  render(names: TemplateVariables, options?: TemplateRenderOptions): string;
}

export interface EvaluablePythonExpression {
  /**
   * Evaluates the expression with the given variables.
   * @throws `TemplateError`
   */
  evaluate(names: TemplateVariables, options?: TemplateRenderOptions): PyValue;
}

/**
 * Compiles a Cheetah template.
 * @throws `TemplateError`
 */
export function compileTemplate(
  source: string,
  place: TemplateLocation,
  options: TemplateCompileOptions = {},
): CompiledCheetahTemplate {
  const python = options.python ?? 3;
  const run = withTemplateLocation(
    source,
    place,
    () => 0,
    () => compileProgram(source, python),
  );
  return {
    render: (names, given = {}) => {
      const machine = new CheetahInterpreterState(names, {
        ...given,
        limits: limitsOf(given),
        python,
        bareNames: false,
      });
      return withTemplateLocation(
        source,
        place,
        () => machine.at,
        () => run(machine),
      );
    },
  };
}

function compileProgram(source: string, python: 2 | 3): (machine: CheetahInterpreterState) => string {
  const context = new CheetahTemplateParseContext(python);
  const program = new CheetahTemplateParser(source, context).parse();
  // Skip unused imports, so that importing an unsupported module without using it is not an error.
  const read = program.imports.filter(({ name }) => context.uses(name));
  const modules = new Map(read.map((one): [string, PyValue] => [one.name, resolveTemplateImport(one)]));
  const statements = new TemplateStatementCompiler(new PythonExpressionCompiler(python, modules), include);
  const main = statements.body(program.body);
  const functions = program.definitions.map((one) => ({ name: one.name, make: statements.method(one) }));
  return (machine) => {
    for (const [name, module] of modules) machine.modules.set(name, module);
    const outside = machine.frame();
    // Cheetah finds the functions of an including template first.
    const own = functions.filter(({ name }) => !machine.functions.has(name));
    for (const { name, make } of own) machine.functions.set(name, make(outside));
    const frame = machine.frame();
    if (main(frame) !== 'return') return frame.out.text();
    // As in Cheetah, a top-level `#return` value replaces the template's output.
    if (typeof frame.returned !== 'string') {
      throw typeError(`__str__ returned non-string (type ${getPythonTypeName(frame.returned)})`);
    }
    return frame.returned;
  };
}

/** Renders an included template, sharing the limits and `#set global` variables. Errors point to the `#include`. */
function include(source: string, machine: CheetahInterpreterState): string {
  // A user's text must never run as a template, which could ask for unsanitized values.
  if (!machine.includes.includes(source))
    throw createUnsupportedCheetahError('#include of a text that is not a <template> macro');
  const { at, functions, modules } = machine;
  machine.step(1 + source.length);
  machine.enter();
  machine.functions = new Map(functions);
  machine.modules = new Map(modules);
  try {
    return compileProgram(source, machine.python)(machine);
  } catch (error) {
    if (error instanceof UnlocatedTemplateError) error.offset = at;
    throw error;
  } finally {
    machine.functions = functions;
    machine.modules = modules;
    machine.leave();
  }
}

/**
 * Compiles a Python expression whose variables need no `$`, such as an output filter.
 * @throws `TemplateError`
 */
export function compileExpression(
  source: string,
  place: TemplateLocation,
  options: TemplateCompileOptions = {},
): EvaluablePythonExpression {
  const python = options.python ?? 3;
  const run = withTemplateLocation(
    source,
    place,
    () => 0,
    () => new PythonExpressionCompiler(python, new Map()).compile(parseExpression(source, python)),
  );
  return {
    evaluate: (names, given = {}) => {
      const { files, scratch, effort } = given;
      const machine = new CheetahInterpreterState(names, {
        limits: limitsOf(given),
        python,
        files,
        scratch,
        effort,
        bareNames: true,
      });
      return withTemplateLocation(
        source,
        place,
        () => machine.at,
        () => run(machine.frame()),
      );
    },
  };
}

export interface CompiledPythonModule {
  /**
   * Runs the module and then calls one of its functions.
   * @throws `TemplateError`
   */
  call(name: string, args: CallArguments, options?: TemplateRenderOptions): PyValue;
}

/**
 * Compiles a Python module. `provided` supplies the names that it imports from unsupported modules.
 * @throws `TemplateError`
 */
export function compileModule(
  source: string,
  place: TemplateLocation,
  provided: TemplateVariables,
): CompiledPythonModule {
  const { main, modules } = withTemplateLocation(
    source,
    place,
    () => 0,
    () => {
      const context = new CheetahTemplateParseContext(3);
      const { imports, nodes } = parsePythonBlock(source, { from: 0, to: source.length }, context);
      context.finish();
      const used = imports.filter(({ name }) => context.uses(name));
      const found = new Map(
        used.map((one) => [one.name, provided.get(one.member ?? '') ?? resolveTemplateImport(one)]),
      );
      return {
        main: new TemplateStatementCompiler(new PythonExpressionCompiler(3, found)).body(nodes),
        modules: found,
      };
    },
  );
  return {
    call: (name, args, given = {}) => {
      const names = new Map<string, PyValue>([...modules, ['__name__', 'code']]);
      const machine = new CheetahInterpreterState(names, {
        limits: limitsOf(given),
        python: 3,
        effort: given.effort,
        bareNames: true,
      });
      return withTemplateLocation(
        source,
        place,
        () => machine.at,
        () => {
          const frame = machine.frame();
          main(frame);
          const called = frame.locals.get(name);
          if (!(called instanceof PyCallable)) throw typeError(`'${name}' is not a function`);
          return called.call(args, machine);
        },
      );
    },
  };
}

/**
 * Parses a single Python expression.
 * @throws `UnlocatedTemplateError`, which has no file or line
 */
export function parseExpression(source: string, python: 2 | 3): PythonExpressionNode {
  const lexer = new PythonLexer(source, 0, source.length, python);
  const context = new CheetahTemplateParseContext(python);
  lexer.enter();
  const parsed = new PythonExpressionParser(lexer, context).parse();
  const rest = lexer.peek();
  if (rest.kind !== 'end') throw templateSyntaxError(`unexpected ${lexer.found()}`, rest.start);
  context.finish();
  return parsed;
}

function limitsOf({
  stepsMax,
  outputCharsMax,
  valueUnitsMax,
  builtUnitsMax,
  callDepthMax,
}: TemplateRenderOptions): CheetahInterpreterLimits {
  return {
    stepsMax: stepsMax ?? DEFAULT_CHEETAH_LIMITS.stepsMax,
    outputCharsMax: outputCharsMax ?? DEFAULT_CHEETAH_LIMITS.outputCharsMax,
    valueUnitsMax: valueUnitsMax ?? DEFAULT_CHEETAH_LIMITS.valueUnitsMax,
    builtUnitsMax: builtUnitsMax ?? DEFAULT_CHEETAH_LIMITS.builtUnitsMax,
    callDepthMax: callDepthMax ?? DEFAULT_CHEETAH_LIMITS.callDepthMax,
  };
}
