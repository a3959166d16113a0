/**
 * The virtual environment of a template: working folder, random numbers and temporary files. Random numbers are seeded,
 * so a job always renders the same. Temporary files are held in memory, and the caller writes them to disk afterwards.
 */

import { interpreterLimitError } from './errors.js';
import { FileTextTracer } from './file-text.js';

const FILES_MAX = 1000;
const LETTERS = 'abcdefghijklmnopqrstuvwxyz0123456789_';

export class CheetahTemplateScratchSpace {
  /** The contents of the temporary files, by path. */
  readonly files = new Map<string, string>();
  readonly folders = new Set<string>();
  /** Whether a template has read the time, or drawn a random number without a seed of its own. */
  isVarying = false;
  private isSeeded = false;
  private state: number;
  private count = 0;

  constructor(
    /** The working folder that `os.getcwd()` returns. */
    readonly folder = '.',
    /** The folder for temporary files. */
    readonly temporary = folder,
    seed = '',
    /** The time that templates see, in milliseconds. */
    readonly now?: number,
    readonly fileText = new FileTextTracer(),
  ) {
    this.state = hash(seed);
  }

  /** Reseeds the random number generator. */
  seed(text: string): void {
    this.state = hash(text);
    this.isSeeded = true;
  }

  /** Returns the next pseudo-random number in [0, 1). */
  next(): number {
    this.isVarying ||= !this.isSeeded;
    this.state = (this.state + 0x6d2b79f5) | 0;
    let mixed = this.state;
    mixed = Math.imul(mixed ^ (mixed >>> 15), mixed | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  }

  /** Generates an unused path in the temporary folder. Templates cannot choose another folder. */
  path(prefix: string, suffix: string): string {
    if (++this.count > FILES_MAX) throw interpreterLimitError(`more than ${FILES_MAX} temporary files`);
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
