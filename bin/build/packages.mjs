// Third-party package handling for the build steps: the external packages, and the licences and versions of bundled
// ones.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { updateSbom } from './sbom.mjs';

/**
 * Matches packages that are not bundled, because they have native code or load their own files at run time. These are
 * the `dependencies` of package.json.
 */
export const EXTERNAL_PACKAGES =
  /^(@duckdb\/node-bindings|@napi-rs|@node-rs|@jitl|level|classic-level|libsql|pino|quickjs-emscripten-core|s3mini|write-excel-file)(\/|$)/;

/** The licences of the libraries in Galaxy's web client, which client-licenses.mjs writes. */
export const WEB_CLIENT_LICENSES = new URL('../../node/web/client-licenses.txt', import.meta.url);
const LICENSE_SEPARATOR = `\n\n${'-'.repeat(80)}\n\n`;

/** Returns the licence texts of all packages in the chunks, which must be distributed with the bundle. */
export function collectLicenses(chunks) {
  return formatLicenses(listPackageFolders(chunks));
}

export function formatLicenses(folders, ...preface) {
  const entries = folders.map((path) => {
    const { name, version, license, author } = readManifest(path);
    const texts = readdirSync(path, { withFileTypes: true }).filter(
      (entry) => entry.isFile() && /^(licen[cs]e|notice|copying|third-?party-?notice)/i.test(entry.name),
    );
    const contents = texts.map((entry) => readFileSync(join(path, entry.name), 'utf8').trim());
    if (contents.length === 0 && author) contents.push(`By ${author.name ?? author}`);
    return [`${name} ${version} (${license ?? 'Not declared'})`, ...contents].join('\n\n');
  });
  return [...preface, ...entries].join(LICENSE_SEPARATOR);
}

/** Returns the packages in a result of `formatLicenses`. */
export function parseLicenses(text) {
  return text.split(LICENSE_SEPARATOR).flatMap((entry) => {
    const [, name, version, license] = /^(\S+) (\d+\.\d+\.\S+) \((.+)\)(?:\n|$)/.exec(entry) ?? [];
    return name === undefined ? [] : [{ name, version, license }];
  });
}

/** Adds all packages in the chunks to the bill of materials. `location` is the bundle's path in the package. */
export function recordBundle(location, chunks) {
  recordPackages(location, listPackageFolders(chunks));
}

/** Adds the installed packages in `folders` to the bill of materials, for a step that copies their files. */
export function recordPackages(location, folders) {
  const added = folders.map(readManifest).map(({ name, version, license }) => ({ name, version, license, location }));
  updateSbom({ added });
}

function listPackageFolders(chunks) {
  const folders = new Set();
  for (const module of chunks.flatMap(({ moduleIds = [] }) => moduleIds)) {
    const [found] = /^.*\/node_modules\/(@[^/]+\/)?[^/]+/.exec(module) ?? [];
    if (found !== undefined && existsSync(join(found, 'package.json'))) folders.add(found);
  }
  return [...folders].sort();
}

export function readManifest(folder) {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
}
