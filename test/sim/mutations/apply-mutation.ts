/** Takes a mend out of this process. No file is changed: the edited source is compiled, and loaded in place of the built module. */
import { readFileSync } from 'node:fs';
import { register } from 'node:module';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import type { Mend } from './mutations.js';

/** The TypeScript of each edited file, by its name. Throws when an edit does not fit the source any more. */
export function sourcesWithout({ name, edits }: Mend): Map<string, string> {
  const sources = new Map<string, string>();
  for (const [file, mended, faulty] of edits) {
    const around = (sources.get(file) ?? readFileSync(join(packageRoot(), file), 'utf8')).split(mended);
    if (around.length !== 2) {
      const found = `"${mended}" stands ${around.length - 1} times in ${file}, and not once`;
      throw new Error(`The mend ${name} cannot be taken out: ${found}. Adapt it in test/sim/mutations/mutations.ts.`);
    }
    sources.set(file, around.join(faulty));
  }
  return sources;
}

/** To be called before the product is imported. */
export async function takeOut(mend: Mend): Promise<void> {
  const { default: ts } = await import('typescript');
  const compilerOptions = { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.ESNext };
  const modules = new Map<string, string>();
  for (const [file, source] of sourcesWithout(mend)) {
    const built = new URL(`../../../${file.replace(/\.ts$/, '.js')}`, import.meta.url);
    modules.set(built.href, ts.transpileModule(source, { compilerOptions }).outputText);
  }
  register('./load-hook.js', import.meta.url, { data: modules });
}
