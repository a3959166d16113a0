/**
 * Reverts a bug fix in the current process by compiling the patched source and loading it instead of the built module.
 * No file is changed.
 */
import { readFileSync } from 'node:fs';
import { register } from 'node:module';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import type { BugMutation } from './mutations.js';

/** Returns the patched TypeScript source of each file, by path. Throws if a patch no longer matches. */
export function getMutatedSources({ name, edits }: BugMutation): Map<string, string> {
  const sources = new Map<string, string>();
  for (const [file, fixed, faulty] of edits) {
    const around = (sources.get(file) ?? readFileSync(join(packageRoot(), file), 'utf8')).split(fixed);
    if (around.length !== 2) {
      const found = `"${fixed}" occurs ${around.length - 1} times in ${file} instead of once`;
      throw new Error(`Cannot apply the mutation ${name}: ${found}. Update it in test/sim/mutations/mutations.ts.`);
    }
    sources.set(file, around.join(faulty));
  }
  return sources;
}

/** Registers a module hook that loads the mutated sources. Must be called before the product is imported. */
export async function installMutation(mutation: BugMutation): Promise<void> {
  const { default: ts } = await import('typescript');
  const compilerOptions = { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.ESNext };
  const modules = new Map<string, string>();
  for (const [file, source] of getMutatedSources(mutation)) {
    const built = new URL(`../../../${file.replace(/\.ts$/, '.js')}`, import.meta.url);
    modules.set(built.href, ts.transpileModule(source, { compilerOptions }).outputText);
  }
  register('./load-hook.js', import.meta.url, { data: modules });
}
