/**
 * The key of a TPV entity: a regular expression of Python's that must match from the beginning. Published rules name a
 * tool by its address in a tool shed, of which a tool here may know only the last two parts (tool-address.ts).
 * The rest is taken from the keys that spell out its address; only for a tool that has none is the repository guessed.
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

/** Where the files say that tools come from: by a wrapper's id, its addresses up to the version. */
export function addressesIn(keys: Iterable<string>): ReadonlyMap<string, readonly string[]> {
  const addresses = new Map<string, string[]>();
  for (const key of keys) {
    const [, address, id] =
      /^([\w.:-]+\/repos\/[\w.-]+\/[\w.-]+\/([\w.: -]+))(?:\/|$)/.exec(key.replaceAll('\\.', '.')) ?? [];
    if (address === undefined || id === undefined) continue;
    const known = addresses.get(id) ?? [];
    if (!known.includes(address)) known.push(address);
    addresses.set(id, known);
  }
  return addresses;
}

export class ToolPattern {
  private readonly whole: IdPattern;
  /** What `ID/VERSION` must match; undefined when the key is no address, or does not tell. */
  private readonly short: ShortPatterns | undefined;
  /** The same for a key that begins at the owner, with anything before it. */
  private readonly fromOwner: ShortPatterns | undefined;
  /** An address that fits only tools whose own address is known. */
  readonly needsAddress: boolean;
  /** It takes every tool of a repository. */
  readonly isForRepository: boolean;

  /** Throws PatternRefused. `addresses`: by `addressesIn`. */
  constructor(
    source: string,
    private readonly addresses: ReadonlyMap<string, readonly string[]> = new Map(),
  ) {
    this.whole = new IdPattern(source);
    const parts = /^[^/]+\/repos\/[^/]+\/([^/]+)(?:\/(.*))?$/.exec(source);
    this.short = parts ? shortPatterns(parts[1] ?? '', parts[2] ?? '') : undefined;
    const tail = parts ? null : /^\.\*\/?[\w-]+\/([\w-]+)\/(.+)$/.exec(source);
    this.fromOwner = tail ? shortPatterns(tail[1] ?? '', tail[2] ?? '') : undefined;
    this.needsAddress = source.includes('/repos/') && this.short === undefined;
    this.isForRepository = (this.short ?? this.fromOwner)?.named !== undefined;
  }

  /** Throws PatternExhausted. */
  matches({ id, version }: { id: string; version: string }): boolean {
    if (this.whole.matches(id)) return true;
    const address = toolAddress(id);
    if (address) return this.whole.matches(address.id);
    const known = this.addresses.get(id) ?? [];
    if (known.some((one) => this.whole.matches(`${one}/${version}`))) return true;
    const end = `${id}/${version}`;
    const fits = ({ tool, named }: ShortPatterns) =>
      tool.matches(end) && (!named || (known.length === 0 && named.matches(end)));
    if (this.fromOwner && fits(this.fromOwner)) return true;
    // The second is for keys like `.*/bowtie2/.*`.
    return this.short ? fits(this.short) : this.whole.matches(`-/repos/-/-/${end}`);
  }

  /** Whether a match rests on nothing but the likeness of the tool's name to the repository's. */
  guesses({ id }: { id: string }): boolean {
    return this.isForRepository && !this.addresses.has(id) && !toolAddress(id);
  }
}

interface ShortPatterns {
  tool: IdPattern;
  /** For a key that takes a whole repository, the tools named after it: `picard` for `picard_SortSam`. */
  named?: IdPattern;
}

function shortPatterns(repository: string, rest: string): ShortPatterns | undefined {
  // A pattern that takes a name which nobody has takes them all.
  const takesAll = (pattern: IdPattern) => ['\0/', 'qzxjq/'].some((name) => pattern.matches(name));
  try {
    const tool = new IdPattern(rest);
    if (!takesAll(new IdPattern(/^(?:\[[^\]]*\]|\([^)]*\)|[^/])*/.exec(rest)?.[0] ?? ''))) return { tool };
    const named = new IdPattern(`(?i)(?:${repository})[_/]`);
    return takesAll(named) ? undefined : { tool, named };
  } catch (error) {
    // A bracket that spans the parts of the address.
    if (error instanceof PatternRefused) return undefined;
    throw error;
  }
}
