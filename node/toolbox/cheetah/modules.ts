/** The allowlist of modules that templates may import, with their members. */

import { unsupportedConstructError } from './errors.js';
import { EXCEPTIONS } from './exceptions.js';
import { COLLECTIONS_MODULE, COPY_MODULE, FUNCTOOLS_MODULE, OPERATOR_MODULE } from './module-collections.js';
import { ITERTOOLS_MODULE } from './module-itertools.js';
import { JSON_MODULE } from './module-json.js';
import { MATH_MODULE } from './module-math.js';
import { OS_PATH_MODULE } from './module-os.js';
import { RANDOM_MODULE, UUID_MODULE } from './module-random.js';
import { createReModule } from './module-re.js';
import { BINASCII_MODULE, GLOB_MODULE, OS_MODULE_STUBS, SYS_STREAM_STUBS, TEMPFILE_MODULE } from './module-system.js';
import { SHLEX_MODULE, STRING_MODULE, SYS_MODULE, TEXTWRAP_MODULE } from './module-text.js';
import { DATETIME_MODULE, TIME_MODULE } from './module-time.js';
import { URLLIB_PARSE_MODULE } from './module-url.js';
import type { Import } from './syntax.js';
import { ABSTRACT_TYPES } from './types.js';
import { PyObject, type PyValue } from './values.js';

export class ModuleValue extends PyObject {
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

const osPath = new ModuleValue('posixpath', OS_PATH_MODULE);
const json = new ModuleValue('json', [...JSON_MODULE, ['JSONDecodeError', EXCEPTIONS.get('JSONDecodeError') ?? null]]);
const os = new ModuleValue('os', [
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

const abc = new ModuleValue(
  'collections.abc',
  Array.from(ABSTRACT_TYPES.keys(), (one) => [one.name, one]),
);
const time = new ModuleValue('time', TIME_MODULE);
const urlText = new ModuleValue('urllib.parse', URLLIB_PARSE_MODULE);

const MODULES: ReadonlyMap<string, ModuleValue> = new Map([
  ['binascii', new ModuleValue('binascii', BINASCII_MODULE)],
  ['collections', new ModuleValue('collections', [...COLLECTIONS_MODULE, ['abc', abc]])],
  ['collections.abc', abc],
  ['datetime', new ModuleValue('datetime', DATETIME_MODULE)],
  ['time', time],
  ['copy', new ModuleValue('copy', COPY_MODULE)],
  ['functools', new ModuleValue('functools', FUNCTOOLS_MODULE)],
  ['glob', new ModuleValue('glob', GLOB_MODULE)],
  ['itertools', new ModuleValue('itertools', ITERTOOLS_MODULE)],
  ['json', json],
  ['math', new ModuleValue('math', MATH_MODULE)],
  ['operator', new ModuleValue('operator', OPERATOR_MODULE)],
  ['os', os],
  ['os.path', osPath],
  ['pipes', new ModuleValue('pipes', SHLEX_MODULE)],
  ['posixpath', osPath],
  ['random', new ModuleValue('random', RANDOM_MODULE)],
  ['re', new ModuleValue('re', createReModule(EXCEPTIONS.get('error') ?? null))],
  ['shlex', new ModuleValue('shlex', SHLEX_MODULE)],
  ['simplejson', json],
  ['string', new ModuleValue('string', STRING_MODULE)],
  ['sys', new ModuleValue('sys', [...SYS_MODULE, ...SYS_STREAM_STUBS])],
  ['tempfile', new ModuleValue('tempfile', TEMPFILE_MODULE)],
  ['textwrap', new ModuleValue('textwrap', TEXTWRAP_MODULE)],
  // Python 2 has these functions in `urllib` itself.
  ['urllib', new ModuleValue('urllib', [...URLLIB_PARSE_MODULE, ['parse', urlText]])],
  ['urllib.parse', urlText],
  ['uuid', new ModuleValue('uuid', UUID_MODULE)],
]);

/** Names that every template has without an import, because Cheetah imports them itself. */
export const IMPLICIT_IMPORTS: ReadonlyMap<string, PyValue> = new Map<string, PyValue>([
  ['os', os],
  ['time', time],
  ['sys', MODULES.get('sys') ?? null],
  ['exists', osPath.attribute('exists') ?? null],
]);

/** Resolves an import. Throws if the module or member is not supported. */
export function resolveTemplateImport({ module, member, at }: Import): PyValue {
  const found = MODULES.get(module);
  if (!found) throw unsupportedConstructError(`the module ${module}`, at);
  if (member === undefined) return found;
  const value = found.attribute(member) ?? MODULES.get(`${module}.${member}`);
  if (value === undefined) throw unsupportedConstructError(`${module}.${member}`, at);
  return value;
}
