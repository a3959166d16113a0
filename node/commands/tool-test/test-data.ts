/**
 * Locates a wrapper's test files in `test-data` folders next to the wrapper or its parent folders, up to the repository
 * root. Names that point outside test-data are ignored.
 */
import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { getMacroImportRootFolder, isOutsideFolder } from '../../toolbox/wrapper/sources.js';

const NAMES = ['test-data', 'test_data'];
const FILES_MAX = 10_000;

export class ToolTestDataLocator {
  private readonly folders: string[];

  /** `root` is the path given on the command line. A test-data folder next to it applies to every wrapper under it. */
  constructor(wrapper: string, root: string) {
    this.folders = foldersFor(resolve(wrapper), resolve(root));
  }

  /** Returns the real path of a test file or folder, or undefined if it does not exist. */
  find(name: string): string | undefined {
    if (isAbsolute(name) || name.includes('\0')) return undefined;
    for (const folder of this.folders) {
      const path = join(folder, name);
      if (isOutsideFolder(folder, path) || !existsSync(path)) continue;
      const real = realpathSync(path);
      if (statSync(real).isFile() || statSync(real).isDirectory()) return real;
    }
    return undefined;
  }

  /**
   * Lists the files under a folder as sorted relative paths, without following symbolic links. Returns only the first
   * 10,000.
   */
  filesBelow(folder: string): string[] {
    const found = readdirSync(folder, { recursive: true, withFileTypes: true });
    return found
      .filter((entry) => entry.isFile())
      .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
      .sort()
      .slice(0, FILES_MAX);
  }

  get places(): readonly string[] {
    return this.folders;
  }
}

function foldersFor(wrapper: string, root: string): string[] {
  const top = getMacroImportRootFolder(wrapper, 'file');
  const found: string[] = [];
  for (let folder = dirname(wrapper); ; folder = dirname(folder)) {
    for (const name of NAMES) if (existsSync(join(folder, name))) found.push(join(folder, name));
    if ((isOutsideFolder(root, folder) && isOutsideFolder(top, folder)) || folder === dirname(folder)) return found;
  }
}
