/**
 * Keeps new optional keys out of the `…Deps` types. Wiring that omits an optional guard still compiles, so a key whose
 * absence has a meaning is written `key: Type | undefined`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { packageRoot } from '../../../protocol/runtime/package.js';

/** The formatter ends a declaration at the left margin, and indents its own keys by two spaces. */
const DEPS_TYPE = /^(?:export )?(?:interface|type) (\w*Deps)\b.*(?:\n(?: .*)?$)*/gm;
const OPTIONAL_KEY = /^ {2}(?:readonly )?(\w+)\?[:(<]/gm;

function listOptionalKeys(source: string): string[] {
  return Array.from(source.matchAll(DEPS_TYPE)).flatMap(([declaration, type]) =>
    Array.from(declaration.matchAll(OPTIONAL_KEY), ([, key]) => `${type}.${key}`),
  );
}

it('has no optional dependencies but those in optional-deps.txt, a list that may only shrink', () => {
  const found = ['bin', 'coordinator', 'node', 'protocol'].flatMap((name) => {
    const folder = join(packageRoot(), name);
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'));
    return files.flatMap((file) => listOptionalKeys(readFileSync(join(folder, file), 'utf8')));
  });
  const listed = readFileSync(join(import.meta.dirname, 'optional-deps.txt'), 'utf8');
  expect(found.sort()).toEqual(listed.trim().split('\n'));
});
