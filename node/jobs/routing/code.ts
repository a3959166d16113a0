/**
 * Evaluates a Python block or f-string from the routing files. It uses the template interpreter, which has
 * Python's numbers and formats, a step limit, and access to the given names only. Unsupported code blocks a job only if
 * routing that job reaches it.
 */
import { createUnsupportedCheetahError } from '../../toolbox/cheetah/errors.js';
import { PyModule } from '../../toolbox/cheetah/modules.js';
import { type CompiledPythonProgram, compilePythonProgram } from '../../toolbox/cheetah/program.js';
import { DEFAULT_CHEETAH_LIMITS, isPythonBuiltin, TemplateError } from '../../toolbox/cheetah/template.js';
import { PyDict, PyFloat, PyObject, type PyValue, toJsNumber } from '../../toolbox/cheetah/values.js';
import { type JobRoutingFileLocation, type JobRoutingProblemCollector, routingBlockedError } from './problems.js';
import { findRoutingImport } from './python-modules.js';
import { isMapping } from './source.js';

const LIMITS = { ...DEFAULT_CHEETAH_LIMITS, stepsMax: 100_000, valueUnitsMax: 65_536, builtUnitsMax: 1_000_000 };
const HINT = 'Rewrite it with the names and modules listed in docs/tools/routing.md, or override it in a later file.';

export type JobRoutingVariableLookup = (name: string) => PyValue | undefined;

/** The names that an expression may read; with each object, the attributes that it has. */
export type JobRoutingAllowedVariables = ReadonlyMap<string, readonly string[] | undefined>;

interface NameRead {
  name: string;
  attribute?: string | undefined;
}

/** Resolves names lazily, and hides the interpreter's stubs of `os` and `sys`, which do not describe a real machine. */
class LazyNames extends Map<string, PyValue> {
  constructor(
    private readonly lookup: JobRoutingVariableLookup,
    private readonly imports: CompiledPythonProgram['imports'],
  ) {
    super();
  }

  override get(name: string): PyValue | undefined {
    // Resolve each name once, so that a block sees its own changes to a list or dictionary.
    if (this.has(name)) return super.get(name);
    const imported = this.imports.find((one) => one.name === name);
    const found = imported ? withStrictMembers(findRoutingImport(imported)) : this.lookup(name);
    if (found === undefined && (imported || !isPythonBuiltin(name)))
      throw createUnsupportedCheetahError(`it uses ${name}, which is not available`);
    if (found !== undefined) this.set(name, found);
    return found;
  }
}

/**
 * A partial emulation of a Galaxy object. Missing attributes throw, so that `getattr` cannot silently use its default.
 */
export class JobRoutingGalaxyObjectStub extends PyObject {
  constructor(
    readonly typeName: string,
    private readonly lookup: JobRoutingVariableLookup,
  ) {
    super();
  }

  attribute(name: string): PyValue {
    const found = this.lookup(name);
    if (found === undefined)
      throw createUnsupportedCheetahError(`it uses ${this.typeName}.${name}, which is not available`);
    return found;
  }
}

/** Wraps a module, so that `except` cannot mistake an unsupported member for an ordinary error. */
function withStrictMembers(value: PyValue | undefined): PyValue | undefined {
  if (!(value instanceof PyModule)) return value;
  return new JobRoutingGalaxyObjectStub(value.name, (name) => withStrictMembers(value.attribute(name)));
}

/**
 * Converts data to a fresh interpreter value, so that expressions cannot affect later jobs. With `whole`, 4 is an int.
 */
export function toInterpreterValue(value: unknown, whole = false): PyValue {
  if (typeof value === 'string' || typeof value === 'boolean') return value;
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (typeof value === 'number') return whole && Number.isSafeInteger(value) ? value : new PyFloat(value);
  if (Array.isArray(value)) return value.map((item) => toInterpreterValue(item, whole));
  if (!isMapping(value)) return null;
  return new PyDict(Object.entries(value).map(([key, item]) => [key, toInterpreterValue(item, whole)]));
}

export class JobRoutingPythonExpression {
  private names: NameRead[] | undefined;

  private constructor(
    readonly place: JobRoutingFileLocation,
    /** The expression's key in the routing file, such as `cores`, `if` or `env JAVA_OPTS`. */
    readonly field: string,
    readonly source: string,
    private readonly body:
      | { value: PyValue }
      | { program: CompiledPythonProgram }
      | { level: 'waits' | 'error'; refusal: string },
  ) {}

  /** Compiles an expression, or statements that end with one. */
  static expression(place: JobRoutingFileLocation, field: string, source: string): JobRoutingPythonExpression {
    if (/^\d{1,15}$/.test(source))
      return new JobRoutingPythonExpression(place, field, source, { value: Number(source) });
    return JobRoutingPythonExpression.compiled(place, field, source, source);
  }

  /** Compiles a text value as an f-string, as TPV does. */
  static text(place: JobRoutingFileLocation, field: string, source: string): JobRoutingPythonExpression {
    if (!/[{}\\]/.test(source)) return new JobRoutingPythonExpression(place, field, source, { value: source });
    // The extra space separates a trailing quote in the text from the closing quotes.
    return JobRoutingPythonExpression.compiled(place, field, source, `f'''${source} '''[:-1]`);
  }

  /** Compiles statements that are run only for their effects. */
  static block(place: JobRoutingFileLocation, field: string, source: string): JobRoutingPythonExpression {
    return JobRoutingPythonExpression.compiled(place, field, source, source, false);
  }

  private static compiled(
    place: JobRoutingFileLocation,
    field: string,
    source: string,
    python: string,
    hasValue = true,
  ): JobRoutingPythonExpression {
    try {
      const program = compilePythonProgram(python, { file: place.file, line: 1 }, hasValue);
      return new JobRoutingPythonExpression(place, field, source, { program });
    } catch (error) {
      if (!(error instanceof TemplateError)) throw error;
      return error.fault === 'syntax'
        ? new JobRoutingPythonExpression(place, field, source, {
            level: 'error',
            refusal: `is not valid Python: ${error.reason}. ${HINT}`,
          })
        : new JobRoutingPythonExpression(place, field, source, {
            level: 'waits',
            refusal: `uses unsupported Python: ${error.reason}. ${HINT}`,
          });
    }
  }

  /**
   * Evaluates the expression.
   * @throws `JobRoutingAbort`
   */
  value(lookup: JobRoutingVariableLookup): PyValue {
    const { body } = this;
    if ('value' in body) return body.value;
    if ('refusal' in body) throw this.halt(body.refusal);
    try {
      return body.program.run(new LazyNames(lookup, body.program.imports), LIMITS);
    } catch (error) {
      if (!(error instanceof TemplateError)) throw error;
      throw this.halt(`cannot be evaluated: ${error.reason}. ${HINT}`);
    }
  }

  /**
   * Evaluates the expression to a non-negative number or None.
   * @throws `JobRoutingAbort`
   */
  figure(lookup: JobRoutingVariableLookup): PyValue {
    const value = this.value(lookup);
    const number = Number(toJsNumber(value));
    if (value === null || (number >= 0 && number < 2 ** 31)) return value;
    throw this.halt('must evaluate to a number from 0 to 2,147,483,647.');
  }

  halt(clause: string) {
    return routingBlockedError(this.place, `\`${this.field}\` ${clause}`);
  }

  /** Whether the expression reads a resource field, either by name or as an attribute of the entity. */
  reads(figure: string): boolean {
    return this.namesRead().some(({ name, attribute }) =>
      name === 'entity' || name === 'self' ? attribute === figure : name === figure,
    );
  }

  private namesRead(): NameRead[] {
    this.names ??= 'program' in this.body ? namesIn(this.body.program) : [];
    return this.names;
  }

  /** Reports the problems that can be detected without evaluating the expression for a job. */
  check(vocabulary: JobRoutingAllowedVariables, problems: JobRoutingProblemCollector): void {
    const { body } = this;
    if ('refusal' in body) problems.add(body.level, this.place, `\`${this.field}\` ${body.refusal}`);
    const unknown = unknownNames(this.namesRead(), vocabulary).join(', ');
    if (unknown)
      problems.add('waits', this.place, `\`${this.field}\` uses names that are not available: ${unknown}. ${HINT}`);
  }
}

/** Lists the names that a program reads, except its own and those of supported imports. */
function namesIn({ nodes, imports, defines }: CompiledPythonProgram): NameRead[] {
  const read: NameRead[] = [];
  const visit = (node: unknown): void => {
    if (Array.isArray(node)) node.forEach(visit);
    if (!isMapping(node) || node.kind === 'literal') return;
    if (node.kind === 'attribute' && isMapping(node.object) && node.object.kind === 'name') {
      read.push({ name: String(node.object.name), attribute: String(node.name) });
    } else if (node.kind === 'name' && 'search' in node) read.push({ name: String(node.name) });
    else Object.values(node).forEach(visit);
  };
  visit(nodes);
  return read.flatMap(({ name, attribute }) => {
    const imported = imports.find((one) => one.name === name);
    if (!imported) return defines(name) ? [] : [{ name, attribute }];
    const { module, member = attribute } = imported;
    return findRoutingImport({ module, member }) === undefined ? [{ name: module, attribute: member }] : [];
  });
}

function unknownNames(read: readonly NameRead[], vocabulary: JobRoutingAllowedVariables): string[] {
  const unknown = read.filter(({ name, attribute }) => {
    if (!vocabulary.has(name)) return !isPythonBuiltin(name);
    return attribute !== undefined && vocabulary.get(name)?.includes(attribute) === false;
  });
  return [...new Set(unknown.map(({ name, attribute }) => (attribute ? `${name}.${attribute}` : name)))];
}
