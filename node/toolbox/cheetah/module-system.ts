/**
 * Python's `binascii`, and sandboxed stubs of `tempfile`, `glob` and parts of `os` and `sys` for old templates.
 * Temporary files are in memory (scratch.ts), globs match nothing, the environment is empty and stderr is discarded.
 * The node's files, variables and processes are unreachable.
 */
import { valueError } from './errors.js';
import { keyError } from './exceptions.js';
import { define, textOf } from './functions.js';
import { iterate } from './iterate.js';
import { str } from './text.js';
import { Dict, type Meter, PyObject, Tuple, type Value, WEIGHT } from './values.js';

/** A writable file object: a temporary file, or a stream such as `sys.stderr` that discards its input. */
class Stream extends PyObject {
  readonly typeName = 'TextIOWrapper';
  constructor(
    private readonly name: string,
    private readonly backing: { read(): string; write(text: string, meter: Meter): void },
  ) {
    super();
  }
  attribute(attribute: string): Value | undefined {
    switch (attribute) {
      case 'name':
        return this.name;
      case 'write':
        return define('write', 'text', ([given], meter) => {
          const text = textOf(given, 'write() argument');
          this.backing.write(text, meter);
          return text.length;
        });
      case 'writelines':
        return define('writelines', 'lines', ([lines = null], meter) => {
          for (const line of iterate(lines, meter)) this.backing.write(textOf(line, 'a line'), meter);
          return null;
        });
      case 'read':
        return define('read', 'size?', () => this.backing.read());
      case 'flush':
      case 'close':
      case 'cleanup':
        return define(attribute, '', () => null);
      case 'seek':
        return define('seek', 'offset whence?', ([offset = 0]) => offset);
      case 'closed':
        return false;
      default:
        return undefined;
    }
  }
}

const nullStream = (name: string) => new Stream(name, { read: () => '', write: () => {} });

export const STREAMS: readonly [string, Value][] = [
  ['stderr', nullStream('<stderr>')],
  ['stdout', nullStream('<stdout>')],
];

function textAt(given: Value | undefined, otherwise: string): string {
  return given === undefined || given === null ? otherwise : str(given);
}

function newFile({ scratch }: Meter, prefix: Value | undefined, suffix: Value | undefined): string {
  const path = scratch.path(textAt(prefix, 'tmp'), textAt(suffix, ''));
  scratch.files.set(path, '');
  return path;
}

function newFolder({ scratch }: Meter, prefix: Value | undefined, suffix: Value | undefined): string {
  const path = scratch.path(textAt(prefix, 'tmp'), textAt(suffix, ''));
  scratch.folders.add(path);
  return path;
}

export function opened(path: string, { scratch }: Meter): Stream {
  return new Stream(path, {
    read: () => scratch.files.get(path) ?? '',
    write: (text, meter) => {
      const whole = (scratch.files.get(path) ?? '') + text;
      meter.size(whole.length, WEIGHT.character);
      scratch.files.set(path, whole);
    },
  });
}

const NAMED = 'mode? buffering? encoding? newline? suffix? prefix? dir? delete? errors?';

export const TEMPFILE: readonly [string, Value][] = [
  ...['NamedTemporaryFile', 'TemporaryFile'].map((name): [string, Value] => [
    name,
    define(name, NAMED, ([, , , , suffix, prefix], meter) => opened(newFile(meter, prefix, suffix), meter)),
  ]),
  [
    'TemporaryDirectory',
    define('TemporaryDirectory', 'suffix? prefix? dir?', ([suffix, prefix], meter) =>
      nullStream(newFolder(meter, prefix, suffix)),
    ),
  ],
  [
    'mkstemp',
    define(
      'mkstemp',
      'suffix? prefix? dir? text?',
      ([suffix, prefix], meter) => new Tuple([3, newFile(meter, prefix, suffix)]),
    ),
  ],
  ['mkdtemp', define('mkdtemp', 'suffix? prefix? dir?', ([suffix, prefix], meter) => newFolder(meter, prefix, suffix))],
  [
    'mktemp',
    define('mktemp', 'suffix? prefix? dir?', ([suffix, prefix], { scratch }) => {
      scratch.folders.add(scratch.temporary);
      return scratch.path(textAt(prefix, 'tmp'), textAt(suffix, ''));
    }),
  ],
  [
    'gettempdir',
    define('gettempdir', '', (_, { scratch }) => {
      scratch.folders.add(scratch.temporary);
      return scratch.temporary;
    }),
  ],
];

export const GLOB: readonly [string, Value][] = [
  ['glob', define('glob', 'pathname root_dir? dir_fd? recursive? include_hidden?', () => [])],
  ['iglob', define('iglob', 'pathname root_dir? dir_fd? recursive? include_hidden?', () => [])],
  ['escape', define('escape', 'pathname', ([path]) => textOf(path, 'the path').replace(/[*?[]/g, '[$&]'))],
];

/** Encodes a string as UTF-8. Templates have no separate bytes type. */
function bytesOf(given: Value | undefined, meter: Meter): Uint8Array {
  const text = textOf(given, 'the data');
  meter.size(text.length * 2, WEIGHT.character);
  return new TextEncoder().encode(text);
}

const hexOf = define('hexlify', 'data sep? bytes_per_sep?', ([data], meter) =>
  Array.from(bytesOf(data, meter), (byte) => byte.toString(16).padStart(2, '0')).join(''),
);
const textOfHex = define('unhexlify', 'hexstr', ([given], meter) => {
  const hex = textOf(given, 'hexstr');
  meter.size(hex.length, WEIGHT.character);
  if (hex.length % 2 !== 0) throw valueError('Odd-length string');
  if (!/^[0-9a-fA-F]*$/.test(hex)) throw valueError('Non-hexadecimal digit found');
  const bytes = Uint8Array.from({ length: hex.length / 2 }, (_, i) => Number.parseInt(hex.slice(i * 2, i * 2 + 2), 16));
  return new TextDecoder().decode(bytes);
});

export const BINASCII: readonly [string, Value][] = [
  ['hexlify', hexOf],
  ['b2a_hex', hexOf],
  ['unhexlify', textOfHex],
  ['a2b_hex', textOfHex],
  [
    'crc32',
    define('crc32', 'data', ([data], meter) => {
      let crc = 0xffffffff;
      for (const byte of bytesOf(data, meter)) {
        crc ^= byte;
        for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
      }
      return (crc ^ 0xffffffff) >>> 0;
    }),
  ],
];

/** The result of `os.stat` and `os.lstat`. Only the size is meaningful. */
class FileStatus extends PyObject {
  readonly typeName = 'stat_result';
  constructor(private readonly size: number) {
    super();
  }
  override item(key: Value): Value | undefined {
    return key === 6 ? this.size : 0;
  }
  attribute(name: string): Value | undefined {
    if (name === 'st_size') return this.size;
    return /^st_(?:mode|ino|dev|nlink|uid|gid|atime|mtime|ctime)$/.test(name) ? 0 : undefined;
  }
}

export function sizeOf(path: Value | undefined, { files, scratch }: Meter): number {
  const text = textOf(path, 'the path');
  return files.size?.(text) ?? scratch.files.get(text)?.length ?? 0;
}

/** An empty, read-only `os.environ`. */
class Environment extends PyObject {
  readonly typeName = 'environ';
  override truth(): boolean {
    return false;
  }
  override iterate(): Value[] {
    return [];
  }
  override item(key: Value): Value | undefined {
    throw keyError(key);
  }
  attribute(name: string): Value | undefined {
    if (name === 'get') return define('get', 'key default?', ([, otherwise = null]) => otherwise);
    if (name === 'copy') return define('copy', '', () => new Dict());
    return ['keys', 'values', 'items'].includes(name) ? define(name, '', () => []) : undefined;
  }
}

export const OS_SYSTEM: readonly [string, Value][] = [
  ['getenv', define('getenv', 'key default?', ([, otherwise = null]) => otherwise)],
  ['environ', new Environment()],
  ['getcwd', define('getcwd', '', (_, { scratch }) => scratch.folder)],
  ['getcwdu', define('getcwdu', '', (_, { scratch }) => scratch.folder)],
  ['lstat', define('lstat', 'path', ([path], meter) => new FileStatus(sizeOf(path, meter)))],
  ['stat', define('stat', 'path', ([path], meter) => new FileStatus(sizeOf(path, meter)))],
  ['listdir', define('listdir', 'path?', () => [])],
  ['getpid', define('getpid', '', () => 1)],
  ['close', define('close', 'fd', () => null)],
];
