import { readFileSync } from 'node:fs';

/** How many files and sockets this process may have open. Undefined where the system does not tell: only Linux does. */
export function openFilesMax(): number | undefined {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'));
    return limit === null ? undefined : Number(limit[1]);
  } catch {
    return undefined;
  }
}
