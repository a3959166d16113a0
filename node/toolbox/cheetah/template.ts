/**
 * Cheetah templates, as Galaxy's tool wrappers use them, without Cheetah: the whole interface of this folder, together
 * with the values in values.ts. Compiling refuses, by name and place, what this interpreter does not have; rendering
 * reaches only the names it is given. What differs from Cheetah, and why, is in docs/CHEETAH.md.
 * Rejected: running the real Cheetah, which compiles a template to Python and gives it the whole process.
 */

import { isBuiltin } from './builtins.js';
import { ExpressionCompiler } from './compile-expression.js';
import { StatementCompiler } from './compile-statement.js';
import { ParseContext } from './context.js';
import { Fault, located, type Place, syntaxFault, typeError, unsupported } from './errors.js';
import { ExpressionParser } from './expression.js';
import { Lexer } from './lexer.js';
import { type Limits, Machine, type Names, type SharedSteps } from './machine.js';
import { imported } from './modules.js';
import { TemplateParser } from './parser.js';
import type { Scratch } from './scratch.js';
import { readPython } from './statement.js';
import type { Expression } from './syntax.js';
import { type Arguments, Callable, type FileFacts, typeName, type Value } from './values.js';

export type { Place, TemplateFault } from './errors.js';
export { TemplateError } from './errors.js';
export type { Limits, Names } from './machine.js';
export { Scratch } from './scratch.js';
export { str } from './text.js';
export type { FileFacts } from './values.js';
export { isBuiltin };

export const DEFAULT_LIMITS: Limits = {
  stepsMax: 2_000_000,
  outputCharsMax: 2 * 1024 * 1024,
  valueUnitsMax: 1024 * 1024,
  builtUnitsMax: 20_000_000,
  callDepthMax: 100,
};

export interface CompileOptions {
  /** Which Python the template was written for; 3 unless the wrapper's profile says otherwise. */
  python?: 2 | 3;
}

/** What a rendering may use besides its names; limits that are not given are the default ones. */
export interface RenderOptions extends Partial<Limits> {
  /** What `os.path.exists` and its like answer from. */
  files?: FileFacts;
  /** Chance, and what temporary files are: one for all templates of a job. */
  scratch?: Scratch;
  /** The only texts that `#include source=` accepts. */
  includes?: readonly string[];
  /** Steps that several renderings share; these stop where either is used up. */
  effort?: SharedSteps | undefined;
}

export interface Template {
  /** Throws TemplateError. */
  render(names: Names, options?: RenderOptions): string;
}

export interface CompiledExpression {
  /** Throws TemplateError. */
  evaluate(names: Names, options?: RenderOptions): Value;
}

/** Throws TemplateError. */
export function compileTemplate(source: string, place: Place, options: CompileOptions = {}): Template {
  const python = options.python ?? 3;
  const run = located(
    source,
    place,
    () => 0,
    () => compileProgram(source, python),
  );
  return {
    render: (names, given = {}) => {
      const machine = new Machine(names, { ...given, limits: limitsOf(given), python, bareNames: false });
      return located(
        source,
        place,
        () => machine.at,
        () => run(machine),
      );
    },
  };
}

function compileProgram(source: string, python: 2 | 3): (machine: Machine) => string {
  const context = new ParseContext(python);
  const program = new TemplateParser(source, context).parse();
  // An unused import has no effect here, so any module may be named.
  const read = program.imports.filter(({ name }) => context.uses(name));
  const modules = new Map(read.map((one): [string, Value] => [one.name, imported(one)]));
  const statements = new StatementCompiler(new ExpressionCompiler(python, modules), include);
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
    // As in Cheetah, what a template returns takes the place of what it wrote.
    if (typeof frame.returned !== 'string') {
      throw typeError(`__str__ returned non-string (type ${typeName(frame.returned)})`);
    }
    return frame.returned;
  };
}

/** An included template shares the limits and the `#set global` variables. Its errors point to the `#include`. */
function include(source: string, machine: Machine): string {
  // A user's text must never run as a template, which could ask for unsanitized values.
  if (!machine.includes.includes(source)) throw unsupported('#include of a text that is not a <template> macro');
  const { at, functions, modules } = machine;
  machine.step(1 + source.length);
  machine.enter();
  machine.functions = new Map(functions);
  machine.modules = new Map(modules);
  try {
    return compileProgram(source, machine.python)(machine);
  } catch (error) {
    if (error instanceof Fault) error.offset = at;
    throw error;
  } finally {
    machine.functions = functions;
    machine.modules = modules;
    machine.leave();
  }
}

/** One Python expression over bare names: an output filter. Throws TemplateError. */
export function compileExpression(source: string, place: Place, options: CompileOptions = {}): CompiledExpression {
  const python = options.python ?? 3;
  const run = located(
    source,
    place,
    () => 0,
    () => new ExpressionCompiler(python, new Map()).compile(parseExpression(source, python)),
  );
  return {
    evaluate: (names, given = {}) => {
      const { files, scratch, effort } = given;
      const machine = new Machine(names, { limits: limitsOf(given), python, files, scratch, effort, bareNames: true });
      return located(
        source,
        place,
        () => machine.at,
        () => run(machine.frame()),
      );
    },
  };
}

export interface CompiledModule {
  /** Runs the file, and then calls one of its functions. Throws TemplateError. */
  call(name: string, args: Arguments, options?: RenderOptions): Value;
}

/** A Python file. `provided` replaces members that it imports from modules outside this interpreter. Throws TemplateError. */
export function compileModule(source: string, place: Place, provided: Names): CompiledModule {
  const { main, modules } = located(
    source,
    place,
    () => 0,
    () => {
      const context = new ParseContext(3);
      const { imports, nodes } = readPython(source, { from: 0, to: source.length }, context);
      context.finish();
      const used = imports.filter(({ name }) => context.uses(name));
      const found = new Map(used.map((one) => [one.name, provided.get(one.member ?? '') ?? imported(one)]));
      return { main: new StatementCompiler(new ExpressionCompiler(3, found)).body(nodes), modules: found };
    },
  );
  return {
    call: (name, args, given = {}) => {
      const names = new Map<string, Value>([...modules, ['__name__', 'code']]);
      const machine = new Machine(names, { limits: limitsOf(given), python: 3, effort: given.effort, bareNames: true });
      return located(
        source,
        place,
        () => machine.at,
        () => {
          const frame = machine.frame();
          main(frame);
          const called = frame.locals.get(name);
          if (!(called instanceof Callable)) throw typeError(`'${name}' is not a function`);
          return called.call(args, machine);
        },
      );
    },
  };
}

/** Throws a Fault, which has no file and line yet. */
export function parseExpression(source: string, python: 2 | 3): Expression {
  const lexer = new Lexer(source, 0, source.length, python);
  const context = new ParseContext(python);
  lexer.enter();
  const parsed = new ExpressionParser(lexer, context).parse();
  const rest = lexer.peek();
  if (rest.kind !== 'end') throw syntaxFault(`unexpected ${lexer.found()}`, rest.start);
  context.finish();
  return parsed;
}

function limitsOf({ stepsMax, outputCharsMax, valueUnitsMax, builtUnitsMax, callDepthMax }: RenderOptions): Limits {
  return {
    stepsMax: stepsMax ?? DEFAULT_LIMITS.stepsMax,
    outputCharsMax: outputCharsMax ?? DEFAULT_LIMITS.outputCharsMax,
    valueUnitsMax: valueUnitsMax ?? DEFAULT_LIMITS.valueUnitsMax,
    builtUnitsMax: builtUnitsMax ?? DEFAULT_LIMITS.builtUnitsMax,
    callDepthMax: callDepthMax ?? DEFAULT_LIMITS.callDepthMax,
  };
}
