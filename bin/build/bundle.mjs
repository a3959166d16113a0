// Puts the two programs, and the processes and threads that they start, into a few files each: a node loads some thousand
// modules, which is half of the CPU time of its start. The compiled modules stay beside them, for whoever imports them.
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { rolldown } from 'rolldown';

const PROGRAMS = ['galaxy-node', 'galaxy-coordinator'];
/** Found beside whoever starts them; see `import.meta.url` in the sources. */
const STARTED = [
  'node/jobs/handler-main',
  'node/toolbox/user-tool/isolate-main',
  'node/datasets/look-main',
  'protocol/usage/engine-main',
];
/** Native code, and packages that find files or modules of their own at run time: the `dependencies` of package.json. */
const APART =
  /^(@duckdb\/node-bindings|@napi-rs|@node-rs|@jitl|level|classic-level|pino|quickjs-emscripten-core|s3mini|write-excel-file)(\/|$)/;

const root = new URL('../../', import.meta.url).pathname;
const folder = join(root, 'dist/bundled/program');

rmSync(folder, { recursive: true, force: true });
const bundle = await rolldown({
  cwd: root,
  input: Object.fromEntries(
    [...PROGRAMS.map((name) => `bin/${name}`), ...STARTED].map((path) => [basename(path), `dist/${path}.js`]),
  ),
  platform: 'node',
  external: APART,
});
const { output } = await bundle.write({
  dir: folder,
  format: 'esm',
  entryFileNames: '[name].js',
  chunkFileNames: '[name]-[hash].js',
  // What a module does to the world at its start (polyfills) comes before those that count on it.
  strictExecutionOrder: true,
});
await bundle.close();
writeFileSync(join(folder, 'LICENSES.txt'), licenses(output.flatMap(({ moduleIds = [] }) => moduleIds)));
for (const name of PROGRAMS)
  writeFileSync(join(root, `dist/bin/${name}.js`), `#!/usr/bin/env node\nimport '../bundled/program/${name}.js';\n`);

/** Whoever passes the bundle on passes on the terms of what is in it. */
function licenses(modules) {
  const packages = new Set();
  for (const module of modules) {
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
