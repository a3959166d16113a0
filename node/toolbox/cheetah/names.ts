/**
 * Name resolution. `$name` follows Cheetah's NameMapper: locals, `#set global`, the template's functions, the caller's
 * variables, imports, then built-ins. Names without `$` follow Python's rules.
 */

import { BUILTINS } from './builtins.js';
import { attributeError, PythonError, typeError, unsupported } from './errors.js';
import { define, textOf } from './functions.js';
import type { Frame, Machine } from './machine.js';
import { methodOf } from './methods.js';
import { PRELOADED } from './modules.js';
import { InputFile, OPEN } from './open-file.js';
import { OPERATOR_METHODS } from './operator-methods.js';
import { itemOf } from './subscript.js';
import {
  Callable,
  Dict,
  firstOf,
  type Meter,
  PyObject,
  TemplateObject,
  truth,
  typeName,
  type Value,
} from './values.js';

class BareObject extends PyObject {
  readonly typeName = 'object';
  attribute(): undefined {}
}

/** Extra built-ins that, unlike those in `BUILTINS`, do not hide a nested tool parameter of the same name. */
const LATE_BUILTINS: ReadonlyMap<string, Value> = new Map([
  ['open', OPEN],
  ['object', define('object', '', () => new BareObject(), true)],
]);

const NO_ARGUMENTS = { positional: [], named: new Map<string, Value>() };

/** Applies Cheetah's autocalling: a function in a placeholder is called without brackets. Types are not called. */
export function autocall(value: Value, machine: Machine): Value {
  if (!(value instanceof Callable) || value.isType) return value;
  machine.step();
  return value.call(NO_ARGUMENTS, machine);
}

export function searchName(frame: Frame, name: string): Value {
  const { machine } = frame;
  const local = frame.locals.get(name);
  if (local !== undefined) return local;
  const found = firstOf(searchList(machine, name), pythonGlobal(machine, name));
  if (found !== undefined) return found;
  // Fall back to enclosing functions and comprehensions. Galaxy applies an equivalent fix to templates that rely on
  // this.
  for (let outer = frame.parent; outer; outer = outer.parent) {
    const value = outer.locals.get(name);
    if (value !== undefined) return value;
  }
  if (name === 'self') return selfOf(machine);
  throw new PythonError('NotFound', `cannot find '${name}'`);
}

/** Looks up a name in Cheetah's search list, as `varExists` and `getVar` do. Local variables are not included. */
function searchList(machine: Machine, name: string): Value | undefined {
  return firstOf(
    machine.globals.get(name),
    machine.functions.get(name) ?? reflective(machine, name),
    machine.names.get(name),
  );
}

function pythonGlobal(machine: Machine, name: string): Value | undefined {
  return firstOf(machine.modules.get(name), PRELOADED.get(name), builtin(machine, name), LATE_BUILTINS.get(name));
}

function builtin(machine: Machine, name: string): Value | undefined {
  const found = BUILTINS.get(name);
  return found && (found.python === undefined || found.python === machine.python) ? found.value : undefined;
}

export function plainName(frame: Frame, name: string): Value {
  for (let outer: Frame | undefined = frame; outer; outer = outer.parent) {
    const value = outer.locals.get(name);
    if (value !== undefined) return value;
  }
  const { machine } = frame;
  const given = machine.bareNames ? machine.names.get(name) : undefined;
  const found = firstOf(given, pythonGlobal(machine, name));
  if (found !== undefined) return found;
  if (name === 'self') return selfOf(machine);
  if (name === 'write' && !machine.bareNames) return writer(frame);
  throw new PythonError('NameError', `name '${name}' is not defined`);
}

/** Cheetah's `write`, by which a Python block adds to the template's text. */
function writer({ out }: Frame): Value {
  return define('write', 'text', ([text]) => {
    out.write(textOf(text, 'write() argument'));
    return null;
  });
}

/** Returns Cheetah's `varExists`, `hasVar` or `getVar` function, or undefined for any other name. */
function reflective(machine: Machine, name: string): Value | undefined {
  if (name !== 'varExists' && name !== 'hasVar' && name !== 'getVar') return undefined;
  return new Callable(name, ({ positional, named }) => {
    const path = firstOf(positional[0], named.get('varName'));
    const otherwise = firstOf(positional[1], named.get('default'));
    const auto = truth(positional[name === 'getVar' ? 2 : 1] ?? named.get('autoCall') ?? true);
    if (typeof path !== 'string') throw typeError(`${name}() needs the name of a variable as a string`);
    try {
      const found = byPath(machine, path.replaceAll('$', ''), auto);
      return name === 'getVar' ? found : true;
    } catch (error) {
      if (!(error instanceof PythonError) || error.type !== 'NotFound') throw error;
      if (name !== 'getVar') return false;
      if (otherwise === undefined) throw error;
      return otherwise;
    }
  });
}

function byPath(machine: Machine, path: string, auto: boolean): Value {
  const [first = '', ...rest] = path.split('.');
  const found = searchList(machine, first);
  if (found === undefined) throw new PythonError('NotFound', `cannot find '${first}'`);
  let value = auto ? autocall(found, machine) : found;
  for (const part of rest) {
    const next = mappedAttribute(value, part, machine);
    value = auto ? autocall(next, machine) : next;
  }
  return value;
}

class Self extends PyObject {
  readonly typeName = 'Template';
  constructor(private readonly machine: Machine) {
    super();
  }
  attribute(name: string): Value | undefined {
    return this.machine.functions.get(name) ?? reflective(this.machine, name);
  }
}

function selfOf(machine: Machine): Value {
  return new Self(machine);
}

/** Looks up an attribute in a `$` placeholder, where dictionary keys take precedence over attributes. */
export function mappedAttribute(object: Value, name: string, machine: Machine): Value {
  if (object instanceof Dict) {
    // Cheetah uses item access here, so a Counter or defaultdict has every key.
    const value = object.missing ? itemOf(object, name, machine) : object.get(name);
    if (value !== undefined) return value;
  }
  const found = findAttribute(object, name, machine);
  if (found === undefined) throw new PythonError('NotFound', `cannot find '${name}'`);
  return found;
}

export function pythonAttribute(object: Value, name: string, machine: Machine): Value {
  const found = findAttribute(object, name, machine);
  if (found !== undefined) return found;
  const what =
    object instanceof Callable && object.isType ? `type object '${object.name}'` : `'${typeName(object)}' object`;
  throw attributeError(`${what} has no attribute '${name}'`);
}

/** Looks up a Python attribute, or returns undefined. Template-supplied names never index JavaScript objects. */
export function findAttribute(object: Value, name: string, machine: Meter): Value | undefined {
  if (object instanceof TemplateObject) {
    const found = object.attribute(name);
    if (found !== undefined) return found;
    const operator = OPERATOR_METHODS.get(name);
    if (operator) return operator(object);
    const value = object.plain();
    return value instanceof TemplateObject ? undefined : findAttribute(value, name, machine);
  }
  const operator = OPERATOR_METHODS.get(name);
  if (operator) return operator(object);
  if (/^__.*__$/.test(name) && name !== '__name__') throw unsupported(`the attribute '${name}'`);
  if (object instanceof InputFile) return object.attribute(name);
  if (object instanceof Callable) {
    if (name === '__name__') return object.name;
    return object.attribute?.(name);
  }
  // A plain string was not changed by sanitising, so it is its own `unsanitized` value.
  if (typeof object === 'string' && name === 'unsanitized') return object;
  return methodOf(object, name, machine);
}
