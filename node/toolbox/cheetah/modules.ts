/** The allowlist of modules that templates may import, with their members. */

import { createUnsupportedCheetahError } from './errors.js';
import { PYTHON_EXCEPTION_CLASSES } from './exceptions.js';
import {
  PYTHON_COLLECTIONS_MODULE,
  PYTHON_COPY_MODULE,
  PYTHON_FUNCTOOLS_MODULE,
  PYTHON_OPERATOR_MODULE,
} from './module-collections.js';
import { ITERTOOLS_MODULE } from './module-itertools.js';
import { JSON_MODULE } from './module-json.js';
import { PYTHON_MATH_MODULE } from './module-math.js';
import { OS_PATH_MODULE } from './module-os.js';
import { RANDOM_MODULE, UUID_MODULE } from './module-random.js';
import { createReModule } from './module-re.js';
import {
  BINASCII_MODULE,
  GLOB_MODULE,
  OS_MODULE_STUBS,
  PYTHON_SYS_STREAM_STUBS,
  TEMPFILE_MODULE,
} from './module-system.js';
import { PY_STRING_MODULE, SHLEX_MODULE, SYS_MODULE, TEXTWRAP_MODULE } from './module-text.js';
import { PYTHON_DATETIME_MODULE, PYTHON_TIME_MODULE } from './module-time.js';
import { URLLIB_PARSE_MODULE } from './module-url.js';
import type { PythonImport } from './syntax.js';
import { PYTHON_ABSTRACT_BASE_CLASSES } from './types.js';
import { PyObject, type PyValue } from './values.js';

export class PyModule extends PyObject {
  readonly typeName = 'module';
  private readonly members: ReadonlyMap<string, PyValue>;

  constructor(
    readonly name: string,
    members: readonly (readonly [string, PyValue])[],
  ) {
    super();
    this.members = new Map(members);
  }
  override repr(): string {
    return `<module '${this.name}'>`;
  }
  attribute(name: string): PyValue | undefined {
    return name === '__name__' ? this.name : this.members.get(name);
  }
}

const osPath = new PyModule('posixpath', OS_PATH_MODULE);
const json = new PyModule('json', [
  ...JSON_MODULE,
  ['JSONDecodeError', PYTHON_EXCEPTION_CLASSES.get('JSONDecodeError') ?? null],
]);
const os = new PyModule('os', [
  ['path', osPath],
  ['sep', '/'],
  ['linesep', '\n'],
  ['extsep', '.'],
  ['pathsep', ':'],
  ['curdir', '.'],
  ['pardir', '..'],
  ['devnull', '/dev/null'],
  ['name', 'posix'],
  ...OS_MODULE_STUBS,
]);

const abc = new PyModule(
  'collections.abc',
  Array.from(PYTHON_ABSTRACT_BASE_CLASSES.keys(), (one) => [one.name, one]),
);
const time = new PyModule('time', PYTHON_TIME_MODULE);
const urlText = new PyModule('urllib.parse', URLLIB_PARSE_MODULE);

const MODULES: ReadonlyMap<string, PyModule> = new Map([
  ['binascii', new PyModule('binascii', BINASCII_MODULE)],
  ['collections', new PyModule('collections', [...PYTHON_COLLECTIONS_MODULE, ['abc', abc]])],
  ['collections.abc', abc],
  ['datetime', new PyModule('datetime', PYTHON_DATETIME_MODULE)],
  ['time', time],
  ['copy', new PyModule('copy', PYTHON_COPY_MODULE)],
  ['functools', new PyModule('functools', PYTHON_FUNCTOOLS_MODULE)],
  ['glob', new PyModule('glob', GLOB_MODULE)],
  ['itertools', new PyModule('itertools', ITERTOOLS_MODULE)],
  ['json', json],
  ['math', new PyModule('math', PYTHON_MATH_MODULE)],
  ['operator', new PyModule('operator', PYTHON_OPERATOR_MODULE)],
  ['os', os],
  ['os.path', osPath],
  ['pipes', new PyModule('pipes', SHLEX_MODULE)],
  ['posixpath', osPath],
  ['random', new PyModule('random', RANDOM_MODULE)],
  ['re', new PyModule('re', createReModule(PYTHON_EXCEPTION_CLASSES.get('error') ?? null))],
  ['shlex', new PyModule('shlex', SHLEX_MODULE)],
  ['simplejson', json],
  ['string', new PyModule('string', PY_STRING_MODULE)],
  ['sys', new PyModule('sys', [...SYS_MODULE, ...PYTHON_SYS_STREAM_STUBS])],
  ['tempfile', new PyModule('tempfile', TEMPFILE_MODULE)],
  ['textwrap', new PyModule('textwrap', TEXTWRAP_MODULE)],
  // Python 2 has these functions in `urllib` itself.
  ['urllib', new PyModule('urllib', [...URLLIB_PARSE_MODULE, ['parse', urlText]])],
  ['urllib.parse', urlText],
  ['uuid', new PyModule('uuid', UUID_MODULE)],
]);

/** Names that every template has without an import, because Cheetah imports them itself. */
export const CHEETAH_IMPLICIT_IMPORTS: ReadonlyMap<string, PyValue> = new Map<string, PyValue>([
  ['os', os],
  ['time', time],
  ['sys', MODULES.get('sys') ?? null],
  ['exists', osPath.attribute('exists') ?? null],
]);

/** Resolves an import. Throws if the module or member is not supported. */
export function resolveTemplateImport({ module, member, at }: PythonImport): PyValue {
  const found = MODULES.get(module);
  if (!found) throw createUnsupportedCheetahError(`the module ${module}`, at);
  if (member === undefined) return found;
  const value = found.attribute(member) ?? MODULES.get(`${module}.${member}`);
  if (value === undefined) throw createUnsupportedCheetahError(`${module}.${member}`, at);
  return value;
}
