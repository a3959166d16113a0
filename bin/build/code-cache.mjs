// Runs the bundled programs from code that V8 has compiled before: parsing their 8 MB takes much of a node's start, and of a
// short command. Node 20 has no such cache for ES modules, so the bundles are CommonJS and are loaded here.
// bundle.mjs copies this file beside them.
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { Script } from 'node:vm';

const folder = import.meta.dirname;
/** V8 compares only its own version, its flags and the length of the source. So the rest is in the path, with each bundle's hash. */
export const CACHES = join(folder, '../../../.cache/code', `${process.version}-${process.arch}`);

const requireApart = createRequire(import.meta.url);
const modules = new Map();

export function scriptOf(name, cachedData) {
  const filename = join(folder, name);
  const source = `(function (exports, require, module, __filename, __dirname, importApart) {${readFileSync(filename, 'utf8')}\n})`;
  return new Script(source, { filename, cachedData });
}

export function cacheOf(name) {
  try {
    return readFileSync(join(CACHES, name));
  } catch {
    // It only saves time.
    return undefined;
  }
}

export function load(name) {
  if (!modules.has(name)) {
    const module = { exports: {} };
    modules.set(name, module);
    const require = (id) => (id.startsWith('./') ? load(id.slice(2)) : requireApart(id));
    try {
      const run = scriptOf(name, cacheOf(name)).runInThisContext();
      run(module.exports, Object.assign(require, requireApart), module, join(folder, name), folder, (id) => import(id));
    } catch (error) {
      // A server loads some bundles late, and may have been out of file descriptors only for a moment.
      modules.delete(name);
      throw error;
    }
  }
  return modules.get(name).exports;
}

/** For the build. With every function compiled, which V8 otherwise puts off until its first call. */
export function writeCache(name, setFlags) {
  setFlags('--no-lazy');
  const script = scriptOf(name);
  // A cache holds only for the flags that it was made under.
  setFlags('--lazy');
  mkdirSync(CACHES, { recursive: true });
  writeFileSync(join(CACHES, `${name}.new`), script.createCachedData(), { flush: true });
  renameSync(join(CACHES, `${name}.new`), join(CACHES, name));
}
