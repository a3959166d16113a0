import { readFileSync } from 'node:fs';

/** Returns the process's file descriptor limit. Undefined on systems other than Linux. */
export function readOpenFileLimit(): number | undefined {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'));
    return limit === null ? undefined : Number(limit[1]);
  } catch {
    return undefined;
  }
}
