/**
 * Python's `os.path` for POSIX paths. It never accesses the disk: file queries go to the caller's `TemplateFileAccess`.
 */
import { typeError } from './errors.js';
import { defineBuiltin, expectPyString } from './functions.js';
import { collectIterable } from './iterate.js';
import { getTemplateFileSize } from './module-system.js';
import {
  PY_VALUE_MEMORY_WEIGHTS,
  PyCallable,
  PyTuple,
  type PyValue,
  type TemplateEvaluationMeter,
  unwrapTemplateHostObject,
} from './values.js';

const pathText = (given: PyValue | undefined) =>
  expectPyString(given, 'expected str, bytes or os.PathLike object; the path');

function joined(paths: readonly PyValue[]): string {
  const [first = '', ...rest] = paths.map(pathText);
  let path = first;
  for (const part of rest) {
    if (part.startsWith('/')) path = part;
    else path += path === '' || path.endsWith('/') ? part : `/${part}`;
  }
  return path;
}

function split(path: string): [head: string, tail: string] {
  const at = path.lastIndexOf('/') + 1;
  const head = path.slice(0, at);
  return [/^\/*$/.test(head) ? head : head.replace(/\/+$/, ''), path.slice(at)];
}

/** Implements `splitext`: splits at the last dot, ignoring leading dots in the file name. */
function splitExtension(path: string): [root: string, extension: string] {
  const slash = path.lastIndexOf('/') + 1;
  const dot = path.lastIndexOf('.');
  if (dot < slash || /^\.*$/.test(path.slice(slash, dot))) return [path, ''];
  return [path.slice(0, dot), path.slice(dot)];
}

function normal(path: string): string {
  if (path === '') return '.';
  const lead = path.startsWith('//') && !path.startsWith('///') ? '//' : path.startsWith('/') ? '/' : '';
  const kept: string[] = [];
  for (const part of path.split('/')) {
    if (part === '' || part === '.') continue;
    if (part !== '..' || (lead === '' && kept.length === 0) || kept.at(-1) === '..') kept.push(part);
    else kept.pop();
  }
  return lead + kept.join('/') || '.';
}

function relative(path: string, start: string): string {
  const [to, from] = [path, start].map((one) =>
    normal(one)
      .split('/')
      .filter((part) => part !== '' && part !== '.'),
  );
  if (path.startsWith('/') !== start.startsWith('/')) {
    throw typeError('relpath() of one absolute and one relative path needs the current folder');
  }
  let same = 0;
  while (to?.[same] !== undefined && to[same] === from?.[same]) same++;
  const parts = [...Array.from({ length: (from?.length ?? 0) - same }, () => '..'), ...(to?.slice(same) ?? [])];
  return parts.join('/') || '.';
}

function commonPrefix(items: readonly PyValue[]): string {
  const [first = '', ...rest] = items.map(pathText);
  let length = first.length;
  for (const other of rest) while (!other.startsWith(first.slice(0, length))) length--;
  return first.slice(0, length);
}

function path(name: string, body: (path: string, meter: TemplateEvaluationMeter) => PyValue): [string, PyValue] {
  return [name, defineBuiltin(name, 'path', ([given], meter) => body(pathText(given), meter))];
}

export const OS_PATH_MODULE: readonly [string, PyValue][] = [
  [
    'join',
    new PyCallable('join', ({ positional }, meter) => {
      meter.step(1 + positional.length);
      if (positional.length === 0) throw typeError("join() missing 1 required positional argument: 'a'");
      const path = joined(positional);
      meter.size(path.length, PY_VALUE_MEMORY_WEIGHTS.character);
      return path;
    }),
  ],
  path('basename', (given) => split(given)[1]),
  path('dirname', (given) => split(given)[0]),
  path('split', (given) => new PyTuple(split(given))),
  path('splitext', (given) => new PyTuple(splitExtension(given))),
  path('normpath', normal),
  path('abspath', absolute),
  path('realpath', absolute),
  path('isabs', (given) => given.startsWith('/')),
  path('expanduser', (given) => given),
  path('exists', (given, { files }) => files.exists(given)),
  path('lexists', (given, { files }) => files.exists(given)),
  path('isfile', (given, { files }) => files.isFile(given)),
  path('isdir', (given, { files }) => files.isFolder(given)),
  path('islink', () => false),
  path('getsize', getTemplateFileSize),
  [
    'relpath',
    defineBuiltin('relpath', 'path start?', ([given, start]) =>
      relative(pathText(given), start === undefined ? '.' : pathText(start)),
    ),
  ],
  [
    'commonprefix',
    defineBuiltin('commonprefix', 'list', ([items = null], meter) =>
      commonPrefix(collectIterable(unwrapTemplateHostObject(items), meter)),
    ),
  ],
  ['sep', '/'],
  ['extsep', '.'],
  ['pardir', '..'],
  ['curdir', '.'],
];

/** Resolves a path against the job's folder. Relative paths throw in labels and filters, which have no folder. */
function absolute(path: string, { scratch }: TemplateEvaluationMeter): string {
  if (path.startsWith('/')) return normal(path);
  if (!scratch.folder.startsWith('/')) throw typeError('a relative path cannot be resolved outside a job');
  return normal(`${scratch.folder}/${path}`);
}
