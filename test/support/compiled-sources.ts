/**
 * A vitest plugin that makes test files import the compiled modules in dist/ instead of their sources. Node.js then
 * loads them itself: vitest neither transforms them, nor turns each use of an import into a call of a getter.
 */
import { existsSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import type { Plugin } from 'vitest/config';

export function useCompiledSources(root: string): Plugin {
  return {
    name: 'compiled-sources',
    enforce: 'pre',
    config: () => ({ test: { server: { deps: { external: [new RegExp(`^${join(root, 'dist')}/`)] } } } }),
    resolveId(specifier, importer = '') {
      if (!/^[./].*\.[jt]s$/.test(specifier)) return undefined;
      const absolute = resolve(dirname(importer), specifier);
      // vitest may give an absolute path relative to the project's root.
      const path = absolute.startsWith(`${root}/`) ? relative(root, absolute) : absolute.slice(1);
      // Set-up files, which vitest names by their absolute path, must run again for every test file.
      if (specifier.startsWith('/') && path.startsWith('test/')) return undefined;
      const compiled = join(root, 'dist', path.replace(/ts$/, 'js'));
      return existsSync(compiled) ? compiled : undefined;
    },
  };
}
