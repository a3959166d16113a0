/**
 * Matches the keys of TPV entities, which are Python regular expressions anchored at the start. Published rules use
 * full Tool Shed ids, but a local tool may have only its short id and version (tool-address.ts). The missing part is
 * taken from keys that contain the tool's literal full id; if there are none, the repository is guessed.
 */
import {
  InvalidPythonRegexError,
  PythonInterpreterStepBudget,
  StepLimitedRegex,
} from '../../toolbox/cheetah/pattern.js';
import { parseShedToolId } from '../../toolbox/tool-address.js';

const STEPS_MAX = 100_000;

export class TpvIdPattern {
  private readonly pattern: StepLimitedRegex;
  /** The pattern's literal prefix, which rules out most of thousands of patterns without running them. */
  private readonly start: string;

  /** @throws `InvalidPythonRegexError` if the pattern is invalid or unsupported */
  constructor(source: string) {
    this.pattern = new StepLimitedRegex(source);
    this.start = source.includes('|') ? '' : (/^[\w/@-]*(?![?*{])/.exec(source)?.[0] ?? '');
  }

  /** @throws `RegexStepLimitError` if matching exceeds the step limit */
  matches(text: string): boolean {
    return (
      text.startsWith(this.start) && this.pattern.match(text, new PythonInterpreterStepBudget(STEPS_MAX)) !== undefined
    );
  }
}

/**
 * Maps each short tool id to the full Tool Shed ids (without version) that appear literally in the keys of TPV
 * entities.
 */
export function indexToolShedIdsByShortId(keys: Iterable<string>): ReadonlyMap<string, readonly string[]> {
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

export class TpvToolIdPattern {
  private readonly whole: TpvIdPattern;
  /**
   * Patterns that match a tool's short `ID/VERSION`. Undefined if the TPV key is not a Tool Shed id or cannot be
   * shortened.
   */
  private readonly short: ShortPatterns | undefined;
  /** Patterns that match a tool's short `ID/VERSION`, if the TPV key has the form `.*OWNER/REPOSITORY/…`. */
  private readonly fromOwner: ShortPatterns | undefined;
  /** Whether the TPV key can only match tools whose full Tool Shed id is known. */
  readonly needsAddress: boolean;
  /** Whether the TPV key matches every tool of a Tool Shed repository. */
  readonly isForRepository: boolean;

  /**
   * @param addresses the known Tool Shed ids, from `indexToolShedIdsByShortId`
   * @throws `InvalidPythonRegexError` if the pattern is invalid
   */
  constructor(
    source: string,
    private readonly addresses: ReadonlyMap<string, readonly string[]> = new Map(),
  ) {
    this.whole = new TpvIdPattern(source);
    const parts = /^[^/]+\/repos\/[^/]+\/([^/]+)(?:\/(.*))?$/.exec(source);
    this.short = parts ? shortPatterns(parts[1] ?? '', parts[2] ?? '') : undefined;
    const tail = parts ? null : /^\.\*\/?[\w-]+\/([\w-]+)\/(.+)$/.exec(source);
    this.fromOwner = tail ? shortPatterns(tail[1] ?? '', tail[2] ?? '') : undefined;
    this.needsAddress = source.includes('/repos/') && this.short === undefined;
    this.isForRepository = (this.short ?? this.fromOwner)?.named !== undefined;
  }

  /** @throws `RegexStepLimitError` if matching exceeds the step limit */
  matches({ id, version }: { id: string; version: string }): boolean {
    if (this.whole.matches(id)) return true;
    const address = parseShedToolId(id);
    if (address) return this.whole.matches(address.id);
    const known = this.addresses.get(id) ?? [];
    if (known.some((one) => this.whole.matches(`${one}/${version}`))) return true;
    const end = `${id}/${version}`;
    const fits = ({ tool, named }: ShortPatterns) =>
      tool.matches(end) && (!named || (known.length === 0 && named.matches(end)));
    if (this.fromOwner && fits(this.fromOwner)) return true;
    // If the TPV key has no pattern for a short `ID/VERSION`, match it against a placeholder Tool Shed id, so that keys
    // like `.*/bowtie2/.*` still apply.
    return this.short ? fits(this.short) : this.whole.matches(`-/repos/-/-/${end}`);
  }

  /** Whether a match is only a guess, based on the tool's name resembling the repository's. */
  guesses({ id }: { id: string }): boolean {
    return this.isForRepository && !this.addresses.has(id) && !parseShedToolId(id);
  }
}

interface ShortPatterns {
  tool: TpvIdPattern;
  /**
   * If the TPV key covers a whole Tool Shed repository, matches the tools named after that repository, such as
   * `picard_SortSam` for `picard`.
   */
  named?: TpvIdPattern;
}

function shortPatterns(repository: string, rest: string): ShortPatterns | undefined {
  // Treat a pattern that matches a nonsense name as matching every name.
  const matchesAll = (pattern: TpvIdPattern) => ['\0/', 'qzxjq/'].some((name) => pattern.matches(name));
  try {
    const tool = new TpvIdPattern(rest);
    if (!matchesAll(new TpvIdPattern(/^(?:\[[^\]]*\]|\([^)]*\)|[^/])*/.exec(rest)?.[0] ?? ''))) return { tool };
    const named = new TpvIdPattern(`(?i)(?:${repository})[_/]`);
    return matchesAll(named) ? undefined : { tool, named };
  } catch (error) {
    // The TPV key's regex cannot be split at its slashes if a bracket spans several path segments.
    if (error instanceof InvalidPythonRegexError) return undefined;
    throw error;
  }
}
