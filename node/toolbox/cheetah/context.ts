/** State shared by the parsers of one template: the Python version, and the names that it defines and uses. */
import { createUnsupportedCheetahError } from './errors.js';

/**
 * Forbidden built-ins, which expose files, code execution or internals. A template may still define these names itself.
 */
const FORBIDDEN_FUNCTIONS: ReadonlySet<string> = new Set([
  '__import__',
  'apply',
  'breakpoint',
  'buffer',
  'bytearray',
  'bytes',
  'classmethod',
  'coerce',
  'compile',
  'complex',
  'delattr',
  'dir',
  'eval',
  'exec',
  'execfile',
  'exit',
  'file',
  'globals',
  'help',
  'input',
  'intern',
  'locals',
  'memoryview',
  'open',
  'print',
  'property',
  'quit',
  'raw_input',
  'reload',
  'setattr',
  'slice',
  'staticmethod',
  'super',
  'vars',
]);

export class CheetahTemplateParseContext {
  private readonly defined = new Set<string>();
  private readonly used = new Set<string>();
  private readonly called: { name: string; at: number }[] = [];
  /** Whether `$name` uses Cheetah's search list. False in a nested `#def`, where it is a plain Python name. */
  search = true;

  constructor(readonly python: 2 | 3) {}

  /** Records that the template assigns, defines or imports a name. */
  make(name: string): void {
    this.defined.add(name);
  }

  defines(name: string): boolean {
    return this.defined.has(name);
  }

  /** Records that the template reads a name. */
  use(name: string): void {
    this.used.add(name);
  }

  /** Whether the template reads an imported name. For `a.b`, it checks `a`. */
  uses(name: string): boolean {
    return this.used.has(name.split('.')[0] ?? name);
  }

  call(name: string, at: number): void {
    if (FORBIDDEN_FUNCTIONS.has(name)) this.called.push({ name, at });
  }

  /** Throws for the first call of a forbidden built-in. `mayOpen` can permit individual calls of `open`. */
  finish(mayOpen?: (at: number) => boolean): void {
    const found = this.called.find(({ name, at }) => !this.defined.has(name) && !(name === 'open' && mayOpen?.(at)));
    if (found) throw createUnsupportedCheetahError(`${found.name}()`, found.at);
  }
}
