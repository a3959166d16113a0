/**
 * The key of a TPV entity: a regular expression of Python's that must match from the beginning. Published rules name a
 * tool by its address in a tool shed, of which a tool here may know only the last two parts (tool-address.ts).
 */
import { BoundedPattern, Effort, PatternRefused } from '../../toolbox/cheetah/pattern.js';
import { toolAddress } from '../../toolbox/tool-address.js';

const STEPS_MAX = 100_000;

export class IdPattern {
  private readonly pattern: BoundedPattern;
  /** What every match begins with: it spares the machine nearly all of thousands of patterns. */
  private readonly start: string;

  /** Throws PatternRefused. */
  constructor(source: string) {
    this.pattern = new BoundedPattern(source);
    this.start = source.includes('|') ? '' : (/^[\w/@-]*(?![?*{])/.exec(source)?.[0] ?? '');
  }

  /** Throws PatternExhausted. */
  matches(text: string): boolean {
    return text.startsWith(this.start) && this.pattern.match(text, new Effort(STEPS_MAX)) !== undefined;
  }
}

export class ToolPattern {
  private readonly whole: IdPattern;
  /** What `ID/VERSION` must match, all of it; undefined when the key is no address, or does not tell. */
  private readonly short: IdPattern[] | undefined;
  /** The same for a key that begins at the owner, with anything before it. */
  private readonly fromOwner: IdPattern[] | undefined;
  /** An address that no tool can match which has only the id of its wrapper. */
  readonly needsAddress: boolean;

  /** Throws PatternRefused. */
  constructor(source: string) {
    this.whole = new IdPattern(source);
    const parts = /^[^/]+\/repos\/[^/]+\/([^/]+)(?:\/(.*))?$/.exec(source);
    this.short = parts ? shortPatterns(parts[1] ?? '', parts[2] ?? '') : undefined;
    const tail = parts ? null : /^\.\*\/?[\w-]+\/([\w-]+)\/(.+)$/.exec(source);
    this.fromOwner = tail ? shortPatterns(tail[1] ?? '', tail[2] ?? '') : undefined;
    this.needsAddress = source.includes('/repos/') && this.short === undefined;
  }

  /** Throws PatternExhausted. */
  matches({ id, version }: { id: string; version: string }): boolean {
    if (this.whole.matches(id)) return true;
    const address = toolAddress(id);
    if (address) return this.whole.matches(address.id);
    const end = `${id}/${version}`;
    if (this.fromOwner?.every((one) => one.matches(end))) return true;
    // The second is for keys like `.*/bowtie2/.*`.
    return this.short?.every((one) => one.matches(end)) ?? this.whole.matches(`-/repos/-/-/${end}`);
  }
}

/** A key for a whole repository stands for the tools that are named after it: `picard` for `picard_SortSam`. */
function shortPatterns(repository: string, rest: string): IdPattern[] | undefined {
  try {
    const tool = new IdPattern(rest);
    if (!tool.matches('\0/\0')) return [tool];
    const named = new IdPattern(`(?i)(?:${repository})[_/]`);
    return named.matches('\0/') ? undefined : [named];
  } catch (error) {
    // A bracket that spans the parts of the address.
    if (error instanceof PatternRefused) return undefined;
    throw error;
  }
}
