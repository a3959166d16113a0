/** Whether an installed program knows an option. It is looked up in the program's bytes, so that no job waits for a trial. */
import { readFileSync } from 'node:fs';

/** `option` is without its dashes. A program that cannot be read has none. */
export function hasOption(program: string, option: string): boolean {
  try {
    return readFileSync(program).includes(option);
  } catch {
    return false;
  }
}
