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
    resolveId(specifier, importer) {
      if (importer === undefined || !specifier.startsWith('.')) return undefined;
      const compiled = join(root, 'dist', relative(root, resolve(dirname(importer), specifier)));
      return compiled.endsWith('.js') && existsSync(compiled) ? compiled : undefined;
    },
  };
}
