/**
 * Finds external programs that some tests need. If one is missing, the test fails with CI=true and is skipped
 * otherwise.
 */
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { it } from 'vitest';

export function programPath(name: string): string | undefined {
  for (const folder of (process.env.PATH ?? '').split(delimiter)) {
    const path = join(folder, name);
    try {
      accessSync(path, constants.X_OK);
      return path;
    } catch {
      // Try the next folder in PATH.
    }
  }
  return undefined;
}

/** Returns an `it` that is skipped outside CI if a program is missing: `itWithPrograms('chromium')('title', …)`. */
export function itWithPrograms(...programs: string[]) {
  const missing = programs.filter((name) => programPath(name) === undefined);
  return it.skipIf(missing.length > 0 && process.env.CI !== 'true');
}
