/**
 * What stands for the machine that a template believes to run on: a folder, chance, and files that it writes.
 * Nothing here is real. Chance follows from a text, so that a job rendered again is the same job; what a template
 * writes into a temporary file is kept as text, and the caller puts it where the template was told that it is.
 */
import { limitFault } from './errors.js';

const FILES_MAX = 1000;
const LETTERS = 'abcdefghijklmnopqrstuvwxyz0123456789_';

export class Scratch {
  /** By path. */
  readonly files = new Map<string, string>();
  readonly folders = new Set<string>();
  private state: number;
  private count = 0;

  constructor(
    /** What `os.getcwd()` says. */
    readonly folder = '.',
    /** Where temporary files are. */
    readonly temporary = folder,
    seed = '',
    /** The time that templates see, in milliseconds. */
    readonly now?: number,
  ) {
    this.state = hash(seed);
  }

  /** Begins the numbers anew. */
  seed(text: string): void {
    this.state = hash(text);
  }

  /** The next of a row of numbers in [0, 1). */
  next(): number {
    this.state = (this.state + 0x6d2b79f5) | 0;
    let mixed = this.state;
    mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  }

  /** A path that nothing has yet, always in that folder: a template chooses no other. */
  path(prefix: string, suffix: string): string {
    if (++this.count > FILES_MAX) throw limitFault(`more than ${FILES_MAX} temporary files`);
    const middle = Array.from({ length: 8 }, () => LETTERS[Math.floor(this.next() * LETTERS.length)] ?? '_').join('');
    const plain = (text: string) => text.replace(/[^\w.-]/g, '_').slice(0, 100);
    return `${this.temporary}/${plain(prefix)}${this.count}${middle}${plain(suffix)}`;
  }
}

function hash(text: string): number {
  let value = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) value = Math.imul(value ^ text.charCodeAt(i), 0x01000193);
  return value | 0;
}
