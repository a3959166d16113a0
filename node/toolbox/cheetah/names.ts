/**
 * Name resolution. `$name` follows Cheetah's NameMapper: locals, `#set global`, the template's functions, the caller's
 * variables, imports, then built-ins. Names without `$` follow Python's rules.
 */

import { PYTHON_BUILTINS } from './builtins.js';
import { attributeError, createUnsupportedCheetahError, PythonError, typeError } from './errors.js';
import { defineBuiltin, expectPyString } from './functions.js';
import type { CheetahInterpreterState, CheetahVariableFrame } from './machine.js';
import { getBoundMethod } from './methods.js';
import { CHEETAH_IMPLICIT_IMPORTS } from './modules.js';
import { PYTHON_OPEN_BUILTIN, PyReadableFile } from './open-file.js';
import { PYTHON_DUNDER_METHODS } from './operator-methods.js';
import { getSubscript } from './subscript.js';
import {
  firstDefined,
  getPythonTypeName,
  isTruthy,
  PyCallable,
  PyDict,
  PyObject,
  type PyValue,
  type TemplateEvaluationMeter,
  TemplateHostObject,
  toJsNumber,
} from './values.js';

class BareObject extends PyObject {
  readonly typeName = 'object';
  attribute(): undefined {}
}

/** Built-ins that only templates have, unlike routing rules. */
const LATE_BUILTINS: ReadonlyMap<string, PyValue> = new Map([
  ['open', PYTHON_OPEN_BUILTIN],
  ['object', defineBuiltin('object', '', () => new BareObject(), true)],
]);

const NO_ARGUMENTS = { positional: [], named: new Map<string, PyValue>() };

/** Applies Cheetah's autocalling: a function in a placeholder is called without brackets. Types are not called. */
export function autocall(value: PyValue, machine: CheetahInterpreterState): PyValue {
  if (!(value instanceof PyCallable) || value.isType) return value;
  machine.step();
  return value.call(NO_ARGUMENTS, machine);
}

export function resolvePlaceholderName(frame: CheetahVariableFrame, name: string): PyValue {
  const { machine } = frame;
  const local = frame.locals.get(name);
  if (local !== undefined) return local;
  const found = firstDefined(searchList(machine, name), pythonGlobal(machine, name));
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
function searchList(machine: CheetahInterpreterState, name: string): PyValue | undefined {
  return firstDefined(
    machine.globals.get(name),
    machine.functions.get(name) ?? reflective(machine, name),
    machine.names.get(name),
  );
}

function pythonGlobal(machine: CheetahInterpreterState, name: string): PyValue | undefined {
  return firstDefined(
    machine.modules.get(name),
    CHEETAH_IMPLICIT_IMPORTS.get(name),
    builtin(machine, name),
    LATE_BUILTINS.get(name),
  );
}

function builtin(machine: CheetahInterpreterState, name: string): PyValue | undefined {
  const found = PYTHON_BUILTINS.get(name);
  return found && (found.python === undefined || found.python === machine.python) ? found.value : undefined;
}

export function resolvePythonName(frame: CheetahVariableFrame, name: string): PyValue {
  for (let outer: CheetahVariableFrame | undefined = frame; outer; outer = outer.parent) {
    const value = outer.locals.get(name);
    if (value !== undefined) return value;
  }
  const { machine } = frame;
  const given = machine.bareNames ? machine.names.get(name) : undefined;
  const found = firstDefined(given, pythonGlobal(machine, name));
  if (found !== undefined) return found;
  if (name === 'self') return selfOf(machine);
  if (name === 'write' && !machine.bareNames) return writer(frame);
  throw new PythonError('NameError', `name '${name}' is not defined`);
}

/** Cheetah's `write`, by which a Python block adds to the template's text. */
function writer({ out }: CheetahVariableFrame): PyValue {
  return defineBuiltin('write', 'text', ([text]) => {
    out.write(expectPyString(text, 'write() argument'));
    return null;
  });
}

/** Returns Cheetah's `searchList`, `varExists`, `hasVar` or `getVar` function, or undefined for any other name. */
function reflective(machine: CheetahInterpreterState, name: string): PyValue | undefined {
  if (name === 'searchList')
    return defineBuiltin(name, '', () => [new PyDict(machine.globals), selfOf(machine), new PyDict(machine.names)]);
  if (name !== 'varExists' && name !== 'hasVar' && name !== 'getVar') return undefined;
  return new PyCallable(name, ({ positional, named }) => {
    const path = firstDefined(positional[0], named.get('varName'));
    const otherwise = firstDefined(positional[1], named.get('default'));
    const auto = isTruthy(positional[name === 'getVar' ? 2 : 1] ?? named.get('autoCall') ?? true);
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

function byPath(machine: CheetahInterpreterState, path: string, auto: boolean): PyValue {
  const [first = '', ...rest] = path.split('.');
  const found = searchList(machine, first);
  if (found === undefined) throw new PythonError('NotFound', `cannot find '${first}'`);
  let value = auto ? autocall(found, machine) : found;
  for (const part of rest) {
    const next = getKeyOrAttribute(value, part, machine);
    value = auto ? autocall(next, machine) : next;
  }
  return value;
}

class Self extends PyObject {
  readonly typeName = 'Template';
  constructor(private readonly machine: CheetahInterpreterState) {
    super();
  }
  attribute(name: string): PyValue | undefined {
    return this.machine.functions.get(name) ?? reflective(this.machine, name);
  }
}

function selfOf(machine: CheetahInterpreterState): PyValue {
  return new Self(machine);
}

/** Looks up an attribute in a `$` placeholder, where dictionary keys take precedence over attributes. */
export function getKeyOrAttribute(object: PyValue, name: string, machine: CheetahInterpreterState): PyValue {
  if (object instanceof PyDict) {
    // Cheetah uses item access here, so a Counter or defaultdict has every key.
    const value = object.missing ? getSubscript(object, name, machine) : object.get(name);
    if (value !== undefined) return value;
  }
  const found = findAttribute(object, name, machine);
  if (found === undefined) throw new PythonError('NotFound', `cannot find '${name}'`);
  return found;
}

export function getPythonAttribute(object: PyValue, name: string, machine: CheetahInterpreterState): PyValue {
  const found = findAttribute(object, name, machine);
  if (found !== undefined) return found;
  const what =
    object instanceof PyCallable && object.isType
      ? `type object '${object.name}'`
      : `'${getPythonTypeName(object)}' object`;
  throw attributeError(`${what} has no attribute '${name}'`);
}

/** Looks up a Python attribute, or returns undefined. Template-supplied names never index JavaScript objects. */
export function findAttribute(object: PyValue, name: string, machine: TemplateEvaluationMeter): PyValue | undefined {
  if (object instanceof TemplateHostObject) {
    const found = object.attribute(name);
    if (found !== undefined) return found;
    if (name === '__iter__' && object.loopItems() === null) return undefined;
    const operator = PYTHON_DUNDER_METHODS.get(name);
    if (operator) return operator(object);
    const value = object.plain();
    return value instanceof TemplateHostObject ? undefined : findAttribute(value, name, machine);
  }
  if (name === '__iter__' && (object === null || toJsNumber(object) !== undefined)) return undefined;
  const operator = PYTHON_DUNDER_METHODS.get(name);
  if (operator) return operator(object);
  if (/^__.*__$/.test(name) && name !== '__name__') throw createUnsupportedCheetahError(`the attribute '${name}'`);
  if (object instanceof PyReadableFile) return object.attribute(name);
  if (object instanceof PyCallable) {
    if (name === '__name__') return object.name;
    return object.attribute?.(name);
  }
  // A plain string was not changed by sanitising, so it is its own `unsanitized` value.
  if (typeof object === 'string' && name === 'unsanitized') return object;
  return getBoundMethod(object, name, machine);
}
