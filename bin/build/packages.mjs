// Third-party package handling for bundle.mjs and libraries.mjs: the external packages, and the licences of bundled
// ones.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Matches packages that are not bundled, because they have native code or load their own files at run time. These are
 * the `dependencies` of package.json.
 */
export const EXTERNAL_PACKAGES =
  /^(@duckdb\/node-bindings|@napi-rs|@node-rs|@jitl|level|classic-level|libsql|pino|quickjs-emscripten-core|s3mini|write-excel-file)(\/|$)/;

/** Returns the licence texts of all packages in the chunks, which must be distributed with the bundle. */
export function collectLicenses(chunks) {
  const packages = new Set();
  for (const module of chunks.flatMap(({ moduleIds = [] }) => moduleIds)) {
    const [found] = /^.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(module) ?? [];
    if (found !== undefined && existsSync(join(found, 'package.json'))) packages.add(found);
  }
  return [...packages]
    .sort()
    .map((path) => {
      const { name, version, license } = JSON.parse(readFileSync(join(path, 'package.json'), 'utf8'));
      const texts = readdirSync(path, { withFileTypes: true }).filter(
        (entry) => entry.isFile() && /^(licen[cs]e|notice|copying)/i.test(entry.name),
      );
      const contents = texts.map((entry) => readFileSync(join(path, entry.name), 'utf8').trim());
      return [`${name} ${version} (${license})`, ...contents].join('\n\n');
    })
    .join(`\n\n${'-'.repeat(80)}\n\n`);
}
