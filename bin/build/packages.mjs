// What both bundles know of other people's packages: which stay out, and the terms of those that go in.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Native code, and packages that find files or modules of their own at run time: the `dependencies` of package.json. */
export const APART =
  /^(@duckdb\/node-bindings|@napi-rs|@node-rs|@jitl|level|classic-level|pino|quickjs-emscripten-core|s3mini|write-excel-file)(\/|$)/;

/** Whoever passes the bundle on passes on the terms of what is in it. */
export function licenses(chunks) {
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
      const said = texts.map((entry) => readFileSync(join(path, entry.name), 'utf8').trim());
      return [`${name} ${version} (${license})`, ...said].join('\n\n');
    })
    .join(`\n\n${'-'.repeat(80)}\n\n`);
}
