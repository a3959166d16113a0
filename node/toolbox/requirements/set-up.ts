/** Shell text that is read before a tool's own. */
import type { Package } from './image-names.js';

/** `module load {name}/{version}` for each, read by a shell (`.`), and each must succeed. What a wrapper says is quoted: it is text and no command. */
export function setUpText(template: string, packages: readonly Package[]): string {
  const lines = packages.map(({ name, version }) => {
    // A package without a version: `samtools/` would be no module.
    const fitting = version === undefined ? template.replace(/[/=@:-]\{version\}/g, '') : template;
    return fitting.replace(/\{(name|version)\}/g, (_, which: string) =>
      quoted(which === 'name' ? name : (version ?? '')),
    );
  });
  return [...new Set(lines)].map((line) => `${line}\n[ "$?" -eq 0 ] || return 1\n`).join('');
}

export function quoted(text: string): string {
  return /^[\w.+-]+$/.test(text) ? text : `'${text.replace(/[\0\r\n]/g, ' ').replace(/'/g, `'\\''`)}'`;
}
