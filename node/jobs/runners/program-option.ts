/** Detects whether a program supports an option by searching its binary, which is faster than a trial run. */
import { readFileSync } from 'node:fs';

/** Whether the program's binary contains `option`, given without dashes. False if the program is unreadable. */
export function isOptionNameInProgramBinary(program: string, option: string): boolean {
  try {
    return readFileSync(program).includes(option);
  } catch {
    return false;
  }
}
