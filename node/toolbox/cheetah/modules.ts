/** The allowlist of modules that templates may import, with their members. */

import { unsupported } from './errors.js';
import { EXCEPTIONS } from './exceptions.js';
import { COLLECTIONS, COPY, FUNCTOOLS, OPERATOR } from './module-collections.js';
import { ITERTOOLS } from './module-itertools.js';
import { JSON_MEMBERS } from './module-json.js';
import { MATH } from './module-math.js';
import { OS_PATH } from './module-os.js';
import { RANDOM, UUID } from './module-random.js';
import { reMembers } from './module-re.js';
import { BINASCII, GLOB, OS_SYSTEM, STREAMS, TEMPFILE } from './module-system.js';
import { SHLEX, STRING, SYS, TEXTWRAP } from './module-text.js';
import { DATETIME, TIME } from './module-time.js';
import { URL_TEXT } from './module-url.js';
import type { Import } from './syntax.js';
import { ABSTRACT_TYPES } from './types.js';
import { PyObject, type Value } from './values.js';

export class ModuleValue extends PyObject {
  readonly typeName = 'module';
  private readonly members: ReadonlyMap<string, Value>;

  constructor(
    readonly name: string,
    members: readonly (readonly [string, Value])[],
  ) {
    super();
    this.members = new Map(members);
  }
  override repr(): string {
    return `<module '${this.name}'>`;
  }
  attribute(name: string): Value | undefined {
    return name === '__name__' ? this.name : this.members.get(name);
  }
}

const osPath = new ModuleValue('posixpath', OS_PATH);
const json = new ModuleValue('json', [...JSON_MEMBERS, ['JSONDecodeError', EXCEPTIONS.get('JSONDecodeError') ?? null]]);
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
  ...OS_SYSTEM,
]);

const abc = new ModuleValue(
  'collections.abc',
  Array.from(ABSTRACT_TYPES.keys(), (one) => [one.name, one]),
);
const time = new ModuleValue('time', TIME);
const urlText = new ModuleValue('urllib.parse', URL_TEXT);

const MODULES: ReadonlyMap<string, ModuleValue> = new Map([
  ['binascii', new ModuleValue('binascii', BINASCII)],
  ['collections', new ModuleValue('collections', [...COLLECTIONS, ['abc', abc]])],
  ['collections.abc', abc],
  ['datetime', new ModuleValue('datetime', DATETIME)],
  ['time', time],
  ['copy', new ModuleValue('copy', COPY)],
  ['functools', new ModuleValue('functools', FUNCTOOLS)],
  ['glob', new ModuleValue('glob', GLOB)],
  ['itertools', new ModuleValue('itertools', ITERTOOLS)],
  ['json', json],
  ['math', new ModuleValue('math', MATH)],
  ['operator', new ModuleValue('operator', OPERATOR)],
  ['os', os],
  ['os.path', osPath],
  ['pipes', new ModuleValue('pipes', SHLEX)],
  ['posixpath', osPath],
  ['random', new ModuleValue('random', RANDOM)],
  ['re', new ModuleValue('re', reMembers(EXCEPTIONS.get('error') ?? null))],
  ['shlex', new ModuleValue('shlex', SHLEX)],
  ['simplejson', json],
  ['string', new ModuleValue('string', STRING)],
  ['sys', new ModuleValue('sys', [...SYS, ...STREAMS])],
  ['tempfile', new ModuleValue('tempfile', TEMPFILE)],
  ['textwrap', new ModuleValue('textwrap', TEXTWRAP)],
  // Python 2 has these functions in `urllib` itself.
  ['urllib', new ModuleValue('urllib', [...URL_TEXT, ['parse', urlText]])],
  ['urllib.parse', urlText],
  ['uuid', new ModuleValue('uuid', UUID)],
]);

/** Names that every template has without an import, because Cheetah imports them itself. */
export const PRELOADED: ReadonlyMap<string, Value> = new Map<string, Value>([
  ['os', os],
  ['time', time],
  ['sys', MODULES.get('sys') ?? null],
  ['exists', osPath.attribute('exists') ?? null],
]);

/** Resolves an import. Throws if the module or member is not supported. */
export function imported({ module, member, at }: Import): Value {
  const found = MODULES.get(module);
  if (!found) throw unsupported(`the module ${module}`, at);
  if (member === undefined) return found;
  const value = found.attribute(member) ?? MODULES.get(`${module}.${member}`);
  if (value === undefined) throw unsupported(`${module}.${member}`, at);
  return value;
}
