/** Binds call arguments to parameters, for both template-defined and built-in functions. */
import { typeError } from './errors.js';
import {
  type CallArguments,
  firstDefined,
  getPythonTypeName,
  PyCallable,
  PyDict,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
  unwrapTemplateHostObject,
} from './values.js';

export interface PyFunctionParameter {
  name: string;
  /** The default value. Undefined if the argument is required. */
  initial: PyValue | undefined;
  /** Number of leading stars: 1 for `*name`, 2 for `**name`. */
  spread: 0 | 1 | 2;
}

/** Binds a call's arguments to local variables. `loose` ignores unknown keywords, as Cheetah's `#def` functions do. */
export function bindArguments(
  name: string,
  parameters: readonly PyFunctionParameter[],
  { positional, named }: CallArguments,
  loose: boolean,
): Map<string, PyValue> {
  const locals = new Map<string, PyValue>();
  const rest = new Map(named);
  let used = 0;
  const missing: string[] = [];
  let gathering = false;
  for (const parameter of parameters) {
    if (parameter.spread === 1) {
      locals.set(parameter.name, new PyTuple(positional.slice(used)));
      used = positional.length;
      gathering = true;
    } else if (parameter.spread === 0) {
      const given = gathering || used >= positional.length ? undefined : positional[used++];
      const byName = rest.get(parameter.name);
      if (given !== undefined && byName !== undefined) {
        throw typeError(`${name}() got multiple values for argument '${parameter.name}'`);
      }
      rest.delete(parameter.name);
      const value = firstDefined(given, byName, parameter.initial);
      if (value === undefined) missing.push(`'${parameter.name}'`);
      else locals.set(parameter.name, value);
    }
  }
  if (missing.length > 0) {
    const plural = missing.length === 1 ? 'argument' : 'arguments';
    throw typeError(`${name}() missing ${missing.length} required positional ${plural}: ${missing.join(' and ')}`);
  }
  if (used < positional.length) {
    throw typeError(`${name}() takes ${used} positional arguments but ${positional.length} were given`);
  }
  const last = parameters.find(({ spread }) => spread === 2);
  if (last) locals.set(last.name, new PyDict(rest));
  else if (!loose && rest.size > 0) {
    throw typeError(`${name}() got an unexpected keyword argument '${[...rest.keys()][0]}'`);
  }
  return locals;
}

/** Returns a built-in's positional and keyword arguments in parameter order. The first `required` are mandatory. */
export function unpackArguments(
  name: string,
  { positional, named }: CallArguments,
  names: readonly string[],
  required: number,
): (PyValue | undefined)[] {
  if (positional.length > names.length) {
    throw typeError(`${name}() takes at most ${names.length} arguments (${positional.length} given)`);
  }
  for (const key of named.keys()) {
    if (!names.includes(key)) throw typeError(`${name}() got an unexpected keyword argument '${key}'`);
  }
  const values = names.map((one, index) => firstDefined(positional[index], named.get(one)));
  for (let i = 0; i < required; i++) {
    if (values[i] === undefined) throw typeError(`${name}() missing a required argument: '${names[i]}'`);
  }
  return values;
}

export type BuiltinImplementation = (args: (PyValue | undefined)[], meter: TemplateEvaluationMeter) => PyValue;

/** Parses a signature such as `'a b? c?'`, in which `?` marks optional parameters. */
export function parseBuiltinSignature(signature: string): { names: string[]; required: number } {
  const words = signature.split(' ').filter((word) => word !== '');
  return {
    names: words.map((word) => word.replace('?', '')),
    required: words.filter((word) => !word.endsWith('?')).length,
  };
}

/**
 * Returns a function that adds methods to a type's table, with signatures as in `defineBuiltin`. `before` charges each
 * call's cost.
 */
export function createMethodRegistrar<T>(
  table: Map<string, PyMethod<T>>,
  before?: (self: T, name: string, meter: TemplateEvaluationMeter) => void,
) {
  return (
    name: string,
    signature: string,
    body: (self: T, args: (PyValue | undefined)[], meter: TemplateEvaluationMeter) => PyValue,
  ): void => {
    const { names, required } = parseBuiltinSignature(signature);
    table.set(name, (self, args, meter) => {
      before?.(self, name, meter);
      return body(self, unpackArguments(name, args, names, required), meter);
    });
  };
}

/** Defines a built-in function with a signature such as `'a b? c?'`, in which `?` marks optional parameters. */
export function defineBuiltin(
  name: string,
  signature: string,
  body: BuiltinImplementation,
  isType = false,
): PyCallable {
  const { names, required } = parseBuiltinSignature(signature);
  return new PyCallable(
    name,
    (args, meter) => {
      meter.step();
      return body(unpackArguments(name, args, names, required), meter);
    },
    isType,
  );
}

export function callPyValue(callee: PyValue, positional: PyValue[], meter: TemplateEvaluationMeter): PyValue {
  if (!(callee instanceof PyCallable)) throw typeError(`'${getPythonTypeName(callee)}' object is not callable`);
  meter.step();
  return callee.call({ positional, named: new Map() }, meter);
}

export function expectPyString(given: PyValue | undefined, what: string): string {
  const value = unwrapTemplateHostObject(given ?? null);
  if (typeof value !== 'string') throw typeError(`${what} must be str, not ${getPythonTypeName(value)}`);
  return value;
}

/** Converts an argument to a JavaScript integer for an index or count, clamped to the safe range. */
export function expectPyInt(given: PyValue | undefined, what: string): number {
  const value = unwrapTemplateHostObject(given ?? null, 0);
  if (typeof value === 'boolean') return value ? 1 : 0;
  if (typeof value === 'bigint') return value > 0n ? Number.MAX_SAFE_INTEGER : Number.MIN_SAFE_INTEGER;
  if (typeof value !== 'number')
    throw typeError(`${what}: '${getPythonTypeName(value)}' object cannot be interpreted as an integer`);
  return value;
}

export type PyMethod<T> = (self: T, args: CallArguments, meter: TemplateEvaluationMeter) => PyValue;

export type PyMethodTable<T> = ReadonlyMap<string, PyMethod<T>>;
