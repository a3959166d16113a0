/** Builds the shell setup code that is sourced before a tool's command. */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import type { RequiredToolPackage } from './image-names.js';

/**
 * Expands a template such as `module load {name}/{version}` for each package, into a script that stops at the first
 * failure. Names and versions are quoted to prevent injection.
 */
export function buildPackageSetupScript(template: string, packages: readonly RequiredToolPackage[]): string {
  const lines = packages.map(({ name, version }) => {
    // Without a version, drop the separator too: `samtools/` is not a valid module name.
    const fitting = version === undefined ? template.replace(/[/=@:-]\{version\}/g, '') : template;
    return fitting.replace(/\{(name|version)\}/g, (_, which: string) =>
      quoteSetupScriptArgument(which === 'name' ? name : (version ?? '')),
    );
  });
  return [...new Set(lines)].map((line) => `${line}\n[ "$?" -eq 0 ] || return 1\n`).join('');
}

export function quoteSetupScriptArgument(text: string): string {
  return /^[\w.+-]+$/.test(text) ? text : quoteForShell(text.replace(/[\0\r\n]/g, ' '));
}
