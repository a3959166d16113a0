/**
 * The modules that Python in routing files may import. The interpreter's clock, random numbers and environment are left
 * out: they describe no real machine, and routing must give the same result each time.
 */
import { statSync } from 'node:fs';
import { PYTHON_BUILTINS } from '../../toolbox/cheetah/builtins.js';
import { PythonError } from '../../toolbox/cheetah/errors.js';
import { defineBuiltin, expectPyString } from '../../toolbox/cheetah/functions.js';
import { PYTHON_FUNCTOOLS_MODULE } from '../../toolbox/cheetah/module-collections.js';
import { OS_PATH_MODULE } from '../../toolbox/cheetah/module-os.js';
import { PyModule, resolveTemplateImport } from '../../toolbox/cheetah/modules.js';
import type { PythonImport } from '../../toolbox/cheetah/syntax.js';
import { PyCallable, PyTuple, type PyValue } from '../../toolbox/cheetah/values.js';

const PURE_MODULES = ['collections', 'copy', 'itertools', 'json', 'math', 'operator', 're', 'shlex', 'string'];
const PURE_PATH_FUNCTIONS = ['join', 'basename', 'dirname', 'split', 'splitext', 'normpath', 'isabs'];

function statOf(path: PyValue | undefined) {
  const text = expectPyString(path, 'the path');
  try {
    return statSync(text);
  } catch {
    return undefined;
  }
}

function sizeOf(path: PyValue | undefined): number {
  const size = statOf(path)?.size;
  if (size === undefined) throw new PythonError('FileNotFoundError', 'No such file or directory');
  return size;
}

const osPath = new PyModule('os.path', [
  ...OS_PATH_MODULE.filter(([name]) => PURE_PATH_FUNCTIONS.includes(name)),
  ['exists', defineBuiltin('exists', 'path', ([path]) => statOf(path) !== undefined)],
  ['isfile', defineBuiltin('isfile', 'path', ([path]) => statOf(path)?.isFile() ?? false)],
  ['isdir', defineBuiltin('isdir', 'path', ([path]) => statOf(path)?.isDirectory() ?? false)],
  ['getsize', defineBuiltin('getsize', 'path', ([path]) => sizeOf(path))],
]);

/** A caching decorator that does not cache, because a block defines its functions anew for each job. */
const cache: PyCallable = new PyCallable('lru_cache', ({ positional: [first] }) =>
  first instanceof PyCallable ? first : cache,
);
const numberTypes = new PyTuple(['int', 'float'].map((name) => PYTHON_BUILTINS.get(name)?.value ?? null));

const MODULES = new Map<string, PyValue>([
  ...PURE_MODULES.map(
    (name) => [name, resolveTemplateImport({ module: name, member: undefined, name, at: 0 })] as const,
  ),
  ['functools', new PyModule('functools', [...PYTHON_FUNCTOOLS_MODULE, ['cache', cache], ['lru_cache', cache]])],
  ['numbers', new PyModule('numbers', [['Number', numberTypes]])],
  ['os', new PyModule('os', [['path', osPath]])],
  ['os.path', osPath],
]);

/** Returns an imported module or member, or undefined if it is not supported. */
export function findRoutingImport({ module, member }: Pick<PythonImport, 'module' | 'member'>): PyValue | undefined {
  const found = MODULES.get(module);
  return member !== undefined && found instanceof PyModule ? found.attribute(member) : found;
}
