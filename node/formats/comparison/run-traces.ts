/**
 * Decides whether a difference between two runs' files is only a trace of the runs: a path, a date, the host's name, or
 * a program's version in a provenance header. Nothing is masked in advance. A difference is excused only if both files
 * have the same kind of trace at that place, each belonging to its own run. All functions are pure.
 */

/** What a run may have written about itself into its files. */
export interface RunTraces {
  /** Absolute folders of the run's machine. */
  folders: readonly string[];
  host?: string | undefined;
  commandLine: string;
  /** The id with which the names of the run's folders start. */
  job: string;
  startedAt: number;
  endedAt: number;
  /** The cores and memory that the run was given, in any form that can be compared. */
  resources: string;
}

/** The surroundings of a difference, as Latin-1 text, so that each character is one byte. */
export interface DifferenceContext {
  /** The text around the difference in each file. Both are equal before `at`. */
  texts: readonly [string, string];
  at: number;
  /** Returns the first file's current line up to the difference. */
  line(): string;
}

/** The positions in the two texts at which the comparison continues. */
type Ends = readonly [number, number];
type Side = 0 | 1;

const DAY_MS = 86_400_000;
/** Covers every time zone, and a clock that is a few hours wrong. */
const DATE_TOLERANCE_MS = 18 * 3_600_000;
const PATH_PAIRS_MAX = 1000;

const PATH_CHARACTER = String.raw`[^\x00-\x20"'\x60<>,;:|&=()\\]`;
const COMMAND_PATH = new RegExp(String.raw`(?<![\w.)}\]/])/${PATH_CHARACTER}+`, 'g');
const PATH_REST = new RegExp(`${PATH_CHARACTER}*`, 'y');

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
const WEEKDAY = '(?:(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)[a-z]{0,6},? )?';
const MONTH = '(?<month>Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)[a-z]{0,6}';
const ZONE = String.raw`(?:Z| ?[+-]\d\d(?::?\d\d)?| (?:UTC|GMT|[A-Z]{1,3}T)\b)?`;
const TIME = String.raw`\d\d?:\d\d(?::\d\d(?:[.,]\d{1,9})?)?(?: [AP]M)?${ZONE}`;
// Programs such as fastp pad the gap between the date and the time.
const AT_TIME = `(?:(?:T|_|,? {1,8}|, at | at )${TIME})?`;
const DATE_FORMATS = [
  // ISO 8601, also with slashes
  String.raw`(?<!\d)(?<year>\d{4})[-/](?<month>\d\d)[-/](?<day>\d\d)${AT_TIME}`,
  // ctime and `date`
  String.raw`${WEEKDAY}${MONTH} {1,2}(?<day>\d\d?) ${TIME} (?<year>\d{4})`,
  // RFC 5322 and FastQC
  String.raw`${WEEKDAY}(?<!\d)(?<day>\d\d?)[ -]${MONTH}[ -](?<year>\d{4})${AT_TIME}`,
  String.raw`${WEEKDAY}${MONTH} {1,2}(?<day>\d\d?),? (?<year>\d{4})${AT_TIME}`,
  // PDF and VCF. Without their prefixes, these would be ordinary numbers.
  String.raw`(?:\(D:|##fileDate=)(?<year>\d{4})(?<month>\d\d)(?<day>\d\d)(?:\d{6}(?:Z|[+-]\d\d)?(?:\d\d)?(?:'\d\d'?)?)?`,
].map((format) => new RegExp(format, 'g'));

/** A PDF's identifier, which is a hash of the time and the file's path. */
const PDF_ID = /\/ID ?\[ ?<[0-9A-Fa-f]{32}> ?<[0-9A-Fa-f]{32}> ?\]/g;
const VERSION_LINE = /^(?:@PG\t(?:.*\t)?VN:[^\t]*$|##\w*Version=|##source=|##FastQC\t|# This file was produced by )/;
const VERSION = /(?<![\w.])v?\d+\.\d[\w.+~-]*/g;
const COMMAND_LINE = /^(?:@PG\t(?:.*\t)?CL:|##\w*Command=|##commandline=|# The command line was:)/;
const AMOUNT = /(?<![\w./])(?:-[a-zA-Z])?\d+[KMG]?(?![\w./])/g;

export class RunTraceMatcher {
  private readonly folders: readonly [string[], string[]];
  /** Paths that stand for each other, longest first. */
  private readonly pathPairs: (readonly [string, string])[];
  private readonly folderName: RegExp;
  private readonly hosts: (RegExp | undefined)[];

  constructor(private readonly runs: readonly [RunTraces, RunTraces]) {
    const [a, b] = runs;
    this.folders = [listFolders(a), listFolders(b)];
    const folderPairs = this.folders[0].flatMap((one) => this.folders[1].map((other) => [one, other] as const));
    this.pathPairs = [...pairCommandPaths(a.commandLine, b.commandLine), ...folderPairs].sort(
      (x, y) => y[0].length + y[1].length - x[0].length - x[1].length,
    );
    this.hosts = runs.map(buildHostPattern);
    const jobs = runs.map(({ job }) => job.replace(/\W/g, '\\$&')).join('|');
    this.folderName = new RegExp(String.raw`(?:${jobs})-\d{1,6}(?:-[0-9a-f]{8})?`, 'g');
  }

  /** Returns where the traces that cover the difference end, or undefined if the difference counts. */
  match(context: DifferenceContext): Ends | undefined {
    return (
      this.matchPaths(context) ??
      matchPatterns(context, [this.folderName, PDF_ID]) ??
      matchPatterns(context, DATE_FORMATS, (found, side) => isDateOfRun(found, this.runs[side])) ??
      this.matchHosts(context) ??
      this.matchProvenance(context)
    );
  }

  private matchPaths(context: DifferenceContext): Ends | undefined {
    const { texts, at } = context;
    for (let start = texts[0].indexOf('/'); start !== -1 && start <= at; start = texts[0].indexOf('/', start + 1)) {
      if (texts[1][start] !== '/') continue;
      const moved = this.matchMovedFile(texts, start);
      if (moved && covers(moved, at)) return moved;
      for (const [one, other] of this.pathPairs) {
        const ends = [start + one.length, start + other.length] as const;
        if (covers(ends, at) && texts[0].startsWith(one, start) && texts[1].startsWith(other, start)) return ends;
      }
    }
    return undefined;
  }

  /**
   * Matches the folders of two paths with the same file name, of which at least one is in its run's own folders. The
   * other machine may have that file anywhere, as with a program that only one of them had to install.
   */
  private matchMovedFile(texts: DifferenceContext['texts'], start: number): Ends | undefined {
    const own = (side: Side) => this.folders[side].find((folder) => texts[side].startsWith(`${folder}/`, start));
    const folders = [own(0), own(1)] as const;
    if (folders[0] === undefined && folders[1] === undefined) return undefined;
    const split = (side: Side) => {
      PATH_REST.lastIndex = start + (folders[side]?.length ?? 0);
      PATH_REST.test(texts[side]);
      const slash = texts[side].lastIndexOf('/', PATH_REST.lastIndex - 1);
      return { slash, name: texts[side].slice(slash, PATH_REST.lastIndex) };
    };
    const [one, other] = [split(0), split(1)];
    return one.name === other.name ? [one.slash, other.slash] : undefined;
  }

  /** Matches each run's host name as a whole word, with or without its domain. */
  private matchHosts({ texts, at }: DifferenceContext): Ends | undefined {
    const [one, other] = this.hosts.map((pattern, side) => pattern && findMatchAt(pattern, texts[side as Side], at));
    if (one === undefined || one.index !== other?.index) return undefined;
    const ends = [one.index + one[0].length, other.index + other[0].length] as const;
    return covers(ends, at) ? ends : undefined;
  }

  private matchProvenance(context: DifferenceContext): Ends | undefined {
    const line = context.line();
    if (VERSION_LINE.test(line)) return matchPatterns(context, [VERSION]);
    // A recorded command has the number of threads and the memory.
    const hasOtherResources = this.runs[0].resources !== this.runs[1].resources;
    return hasOtherResources && COMMAND_LINE.test(line) ? matchPatterns(context, [AMOUNT]) : undefined;
  }
}

/** Whether two traces reach the difference, and at least one of them includes it. */
function covers(ends: Ends, at: number): boolean {
  return Math.min(...ends) >= at && Math.max(...ends) > at;
}

/** Finds a pattern that matches in both texts from the same position, and covers the difference. */
function matchPatterns(
  { texts, at }: DifferenceContext,
  patterns: readonly RegExp[],
  accepts: (found: RegExpExecArray, side: Side) => boolean = () => true,
): Ends | undefined {
  for (const pattern of patterns) {
    const [one, other] = texts.map((text) => findMatchAt(pattern, text, at));
    if (one === undefined || one.index !== other?.index) continue;
    const ends = [one.index + one[0].length, other.index + other[0].length] as const;
    if (covers(ends, at) && accepts(one, 0) && accepts(other, 1)) return ends;
  }
  return undefined;
}

function findMatchAt(pattern: RegExp, text: string, at: number): RegExpExecArray | undefined {
  pattern.lastIndex = 0;
  for (let found = pattern.exec(text); found !== null && found.index <= at; found = pattern.exec(text)) {
    if (pattern.lastIndex >= at) return found;
  }
  return undefined;
}

function isDateOfRun({ groups: { year, month = '', day } = {} }: RegExpExecArray, run: RunTraces): boolean {
  const monthIndex = /^\d/.test(month) ? Number(month) - 1 : MONTHS.indexOf(month.toLowerCase());
  const midnight = Date.UTC(Number(year), monthIndex, Number(day));
  return midnight + DAY_MS > run.startedAt - DATE_TOLERANCE_MS && midnight < run.endedAt + DATE_TOLERANCE_MS;
}

function buildHostPattern({ host = '' }: RunTraces): RegExp | undefined {
  const [, name, domain = ''] = /^([\w-]+)((?:\.[\w-]+)*)$/.exec(host) ?? [];
  if (name === undefined) return undefined;
  return new RegExp(String.raw`(?<![A-Za-z\d])${name}(?:${domain.replaceAll('.', '\\.')})?(?![A-Za-z\d])`, 'g');
}

function toLatin1(text: string): string {
  return Buffer.from(text).toString('latin1');
}

/** Returns a run's usable folders, longest first. The root would match any path, and a tab or line break any data. */
function listFolders({ folders }: RunTraces): string[] {
  return folders
    .map((folder) => folder.replace(/\/$/, ''))
    .filter((folder) => /^\/\P{Cc}+$/u.test(folder))
    .map(toLatin1)
    .sort((a, b) => b.length - a.length);
}

/** Pairs the paths that differ between two renderings of one command, without the last components that they share. */
function pairCommandPaths(one: string, other: string): (readonly [string, string])[] {
  const others = toLatin1(other).match(COMMAND_PATH) ?? [];
  const pairs = new Map<string, readonly [string, string]>();
  for (const [index, path] of (toLatin1(one).match(COMMAND_PATH) ?? []).entries()) {
    const otherPath = others[index];
    if (otherPath === undefined || otherPath === path || pairs.size >= PATH_PAIRS_MAX) continue;
    const [a, b] = [path.split('/'), otherPath.split('/')];
    while (a.length > 2 && b.length > 2 && a.at(-1) === b.at(-1)) for (const parts of [a, b]) parts.pop();
    const pair = [a.join('/'), b.join('/')] as const;
    pairs.set(pair.join('\n'), pair);
  }
  return [...pairs.values()];
}
