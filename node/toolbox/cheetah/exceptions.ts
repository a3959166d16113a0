/** Python's exceptions: their classes, the objects, and how the interpreter's own errors become them. */
import { PythonError, typeError } from './errors.js';
import { repr, str } from './text.js';
import { PyCallable, PyObject, PyTuple, type PyValue, unwrapTemplateHostObject } from './values.js';

/** Maps each exception class to its base class. */
const PARENTS: ReadonlyMap<string, string> = new Map([
  ['Exception', 'BaseException'],
  ['ArithmeticError', 'Exception'],
  ['AssertionError', 'Exception'],
  ['AttributeError', 'Exception'],
  ['EOFError', 'Exception'],
  ['FileNotFoundError', 'OSError'],
  ['FloatingPointError', 'ArithmeticError'],
  ['ImportError', 'Exception'],
  ['IndexError', 'LookupError'],
  ['JSONDecodeError', 'ValueError'],
  ['KeyError', 'LookupError'],
  ['LookupError', 'Exception'],
  ['ModuleNotFoundError', 'ImportError'],
  ['NameError', 'Exception'],
  ['NotFound', 'LookupError'],
  ['NotImplementedError', 'RuntimeError'],
  ['OSError', 'Exception'],
  ['OverflowError', 'ArithmeticError'],
  ['RecursionError', 'RuntimeError'],
  ['RuntimeError', 'Exception'],
  ['StopIteration', 'Exception'],
  ['SyntaxError', 'Exception'],
  ['SystemExit', 'BaseException'],
  ['TypeError', 'Exception'],
  ['UnboundLocalError', 'NameError'],
  ['UnicodeDecodeError', 'UnicodeError'],
  ['UnicodeEncodeError', 'UnicodeError'],
  ['UnicodeError', 'ValueError'],
  ['UserWarning', 'Exception'],
  ['ValueError', 'Exception'],
  ['ZeroDivisionError', 'ArithmeticError'],
  ['error', 'Exception'],
]);

export function isExceptionSubclass(type: string, from: string): boolean {
  for (let name: string | undefined = type; name !== undefined; name = PARENTS.get(name)) {
    if (name === from) return true;
  }
  return false;
}

export class PyExceptionObject extends PyObject {
  constructor(
    readonly typeName: string,
    readonly args: readonly PyValue[],
  ) {
    super();
  }
  override text(): string {
    const [first] = this.args;
    if (first === undefined) return '';
    if (this.args.length > 1) return repr(new PyTuple(this.args));
    return this.typeName === 'KeyError' ? repr(first) : str(first);
  }
  override repr(): string {
    return `${this.typeName}(${this.args.map((arg) => repr(arg)).join(', ')})`;
  }
  attribute(name: string): PyValue | undefined {
    if (name === 'args') return new PyTuple(this.args);
    return name === 'message' ? (this.args[0] ?? '') : undefined;
  }
}

export const PYTHON_EXCEPTION_CLASSES: ReadonlyMap<string, PyCallable> = new Map(
  ['BaseException', ...PARENTS.keys()].map((name) => [
    name,
    new PyCallable(name, ({ positional }) => new PyExceptionObject(name, positional), true),
  ]),
);

/** Creates a `KeyError` whose argument is the missing key. */
export function keyError(given: PyValue): PythonError {
  const key = unwrapTemplateHostObject(given);
  return new PythonError('KeyError', repr(key), new PyExceptionObject('KeyError', [key]));
}

/** Returns the Python exception object of a caught error, creating it on first use. */
export function getExceptionValue(error: PythonError): PyExceptionObject {
  if (error.value instanceof PyExceptionObject) return error.value;
  const exception = new PyExceptionObject(error.type, [error.reason]);
  error.value = exception;
  return exception;
}

/** Converts the operand of `#raise` into the error to throw. */
export function toRaisedError(value: PyValue): PythonError {
  const exception =
    value instanceof PyCallable && PYTHON_EXCEPTION_CLASSES.get(value.name) === value
      ? new PyExceptionObject(value.name, [])
      : value;
  if (!(exception instanceof PyExceptionObject)) throw typeError('exceptions must derive from BaseException');
  return new PythonError(exception.typeName, exception.text(), exception, 'raised');
}

/** Whether `#except types` catches the error. */
export function matchesExceptClause(types: PyValue, error: PythonError): boolean {
  const all = types instanceof PyTuple ? types.items : [types];
  return all.some((one) => {
    if (!(one instanceof PyCallable) || PYTHON_EXCEPTION_CLASSES.get(one.name) !== one) {
      throw typeError('catching classes that do not inherit from BaseException is not allowed');
    }
    return isExceptionSubclass(error.type, one.name);
  });
}
