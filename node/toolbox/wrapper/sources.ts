/**
 * Reads and hashes a wrapper and its imported macro files. The tool can then be rebuilt from memory at any time,
 * regardless of later changes on disk.
 * Imports must stay inside the enclosing repository (public ones share macro files between folders), or else inside the
 * tool folder. A name is resolved relative to the wrapper first, as in Galaxy, then relative to the importing file.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { open, realpath } from 'node:fs/promises';
import { dirname, isAbsolute, join, parse, relative, resolve } from 'node:path';
import { isDomainError, sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { invalidWrapperError, toolErrors } from '../errors.js';
import {
  childElement,
  childElements,
  elementText,
  parseXml,
  TOOL_WRAPPER_FILE_BYTES_MAX,
  type XmlElement,
} from './wrapper-xml.js';

const IMPORTS_MAX = 50;
const PARSED_MAX = 64;
/** Maximum number of folder levels to search upwards for the repository root. */
const LEVELS_MAX = 8;
/** Number of parent folders that a single wrapper outside a repository may import from: `../../macros.xml`. */
const LEVELS_ABOVE_FILE = 2;

export interface WrapperSourceFile {
  path: string;
  bytes: Buffer;
  hash: string;
}

export interface ToolWrapperSourceFiles {
  wrapper: WrapperSourceFile;
  /** The imported files, keyed by importing file and import name (`getMacroImportKey`). */
  imports: Map<string, WrapperSourceFile>;
  /** Paths that were tried for an import but did not exist. Creating one of them invalidates the cached tool. */
  absent: string[];
}

/** Returns the folder that a wrapper's imports must stay inside. */
export function getMacroImportRootFolder(path: string, kind: 'file' | 'folder'): string {
  const start = resolve(kind === 'file' ? dirname(path) : path);
  let folder = start;
  for (let level = 0; level < LEVELS_MAX; level++) {
    if (existsSync(join(folder, '.git')) || existsSync(join(folder, '.hg'))) return folder;
    const parent = dirname(folder);
    if (parent === folder) break;
    folder = parent;
  }
  if (kind === 'folder') return start;
  const { root } = parse(start);
  let above = start;
  for (let level = 0; level < LEVELS_ABOVE_FILE; level++) {
    if (dirname(above) === root) break;
    above = dirname(above);
  }
  return above;
}

export function getMacroImportKey(file: string, name: string): string {
  return `${file}\0${name}`;
}

/** A cache that reads each source file once during its lifetime. */
export class ToolXmlFileReadCache {
  private readonly files = new Map<string, Promise<WrapperSourceFile>>();
  private readonly real = new Map<string, Promise<string>>();

  /** Reads and hashes a file. Rejects with file system errors, or with `toolbox/wrapper` if the file is too large. */
  read(path: string): Promise<WrapperSourceFile> {
    let reading = this.files.get(path);
    if (!reading) {
      reading = readSource(path);
      this.files.set(path, reading);
      reading.catch(() => this.files.delete(path));
    }
    return reading;
  }

  /** Returns the cached `realpath` of a path. */
  realPath(path: string): Promise<string> {
    let found = this.real.get(path);
    if (!found) {
      found = realpath(path);
      this.real.set(path, found);
      found.catch(() => this.real.delete(path));
    }
    return found;
  }
}

/** Reads a file through one handle to minimise system calls, because startup reads thousands of wrappers. */
async function readSource(path: string): Promise<WrapperSourceFile> {
  const file = await open(path);
  try {
    const { size } = await file.stat();
    if (size > TOOL_WRAPPER_FILE_BYTES_MAX) {
      throw invalidWrapperError(`it is larger than ${TOOL_WRAPPER_FILE_BYTES_MAX} bytes`, { file: path, line: 1 });
    }
    const bytes = Buffer.alloc(size);
    let length = 0;
    while (length < size) {
      const { bytesRead } = await file.read(bytes, length);
      if (bytesRead === 0) break;
      length += bytesRead;
    }
    return createHashedSourceFile(path, bytes.subarray(0, length));
  } finally {
    await file.close();
  }
}

export function createHashedSourceFile(path: string, bytes: Buffer): WrapperSourceFile {
  return { path, bytes, hash: createHash('sha256').update(bytes).digest('base64url') };
}

/** LRU cache of parsed macro files. Tools in one folder share macro files and are loaded consecutively. */
const parsed = new LruCache<string, XmlElement>(PARSED_MAX);

/** Returns the element that holds a file's macro definitions: the root, or `<macros>` if the file is another tool. */
export function getMacroDefinitionsElement(source: WrapperSourceFile): XmlElement {
  const root = parsed.getOrMake(getMacroImportKey(source.path, source.hash), () => parseXml(source.bytes, source.path));
  return root.name === 'tool' ? (childElement(root, 'macros') ?? root) : root;
}

/**
 * Reads a wrapper's imports recursively into its `ToolWrapperSourceFiles`.
 * @throws `toolbox/import`
 */
export async function readToolMacroImports(
  root: XmlElement,
  { wrapper, imports, absent }: ToolWrapperSourceFiles,
  boundary: string,
  library: ToolXmlFileReadCache,
): Promise<void> {
  const walk = async (macros: XmlElement): Promise<void> => {
    for (const importing of childElements(macros, 'import')) {
      const name = elementText(importing).trim();
      const key = getMacroImportKey(importing.file, name);
      if (imports.has(key)) continue;
      if (imports.size >= IMPORTS_MAX) throw importError(importing, name, `there are more than ${IMPORTS_MAX} imports`);
      const source = await find(importing, name);
      imports.set(key, source);
      await walk(getMacroDefinitionsElement(source));
    }
  };
  const find = async (importing: XmlElement, name: string): Promise<WrapperSourceFile> => {
    if (name === '') throw importError(importing, name, 'the file name is empty');
    if (isAbsolute(name)) throw importError(importing, name, 'the path must be relative to the wrapper');
    const places = new Set([dirname(wrapper.path), dirname(importing.file)].map((folder) => join(folder, name)));
    for (const path of places) {
      if (isOutsideFolder(boundary, path)) throw importError(importing, name, 'the path is outside the tool folder');
      try {
        if (isOutsideFolder(await library.realPath(boundary), await library.realPath(path))) {
          throw importError(importing, name, 'the path follows a link outside the tool folder');
        }
        return await library.read(path);
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code === 'ENOENT' || code === 'ENOTDIR') absent.push(path);
        else if (typeof code === 'string' && /^E[A-Z]+$/.test(code))
          throw importError(importing, name, sanitiseForDisplay(code));
        else throw error;
      }
    }
    throw importError(importing, name, 'there is no such file');
  };
  for (const macros of childElements(root, 'macros')) await walk(macros);
  for (const code of childElements(root, 'code')) {
    const name = code.attributes.file?.trim();
    // An unreadable <code> file is rejected later, by `parseHooks`.
    const source = name ? await find(code, name).catch(ignoreImportError) : undefined;
    if (name && source) imports.set(getMacroImportKey(code.file, name), source);
  }
}

function ignoreImportError(error: unknown): undefined {
  if (!isDomainError(error)) throw error;
}

/** Whether `path` is outside `folder`. Both must be absolute, or relative to the same base. */
export function isOutsideFolder(folder: string, path: string): boolean {
  const relativePath = relative(folder, path);
  return relativePath === '..' || relativePath.startsWith('../') || isAbsolute(relativePath);
}

function importError({ file, line }: XmlElement, name: string, reason: string) {
  return toolErrors('import', { file, line, name: sanitiseForDisplay(name), reason });
}

/** Creates an import resolver for `expandMacros` from sources that are already read. */
export function createImportResolver(sources: ToolWrapperSourceFiles): (importing: XmlElement) => XmlElement {
  return (importing) => {
    const name = elementText(importing).trim();
    const source = sources.imports.get(getMacroImportKey(importing.file, name));
    if (!source) throw importError(importing, name, 'the imported file was not loaded');
    return getMacroDefinitionsElement(source);
  };
}
