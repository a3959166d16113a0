/**
 * Parses a `native_specification`, a string of sbatch arguments. Cores, memory and time are extracted into the
 * destination's resources, so that Slurm receives each once and the tool sees its real allocation.
 */

export interface SlurmNativeSpecification {
  cores: number | undefined;
  /** Requested memory. Null stands for Slurm's 0, which means no limit. */
  memoryMb: number | null | undefined;
  memoryPerCoreMb: number | undefined;
  walltimeMs: number | null | undefined;
  gpus: number | undefined;
  /** The remaining arguments. GPU requests stay among them, because they may specify a GPU type. */
  rest: string[];
}

const SHORT: Record<string, string> = { n: 'ntasks', c: 'cpus-per-task', t: 'time', N: 'nodes', G: 'gpus' };
const EXTRACTED = new Set(['ntasks', 'ntasks-per-node', 'cpus-per-task', 'mem', 'mem-per-cpu', 'time']);
const INSPECTED = new Set(['nodes', 'gres', 'gpus', 'gpus-per-node', 'gpus-per-task']);
const WORD = /(?:[^\s'"\\]|\\[\s\S]|'[^']*'|"(?:[^"\\]|\\[\s\S])*")+/g;

/** A time in two parts, each of which may be a TPV expression in braces. */
const TWO_PART_TIME = /(?:^|\s)(?:--time[=\s]|-t)\s*['"]?(?:\d+|\{[^{}]*\}):(?:\d+|\{[^{}]*\})['"]?(?:\s|$)/;
export const TWO_PART_TIME_NOTE =
  '--time=A:B means hours and minutes, as in Galaxy, although sbatch reads minutes and seconds. Write H:MM:SS.';

export function hasTwoPartTime(specification: string | undefined): boolean {
  return TWO_PART_TIME.test(specification ?? '');
}

/** Splits text into words like a shell, without expansion. Returns undefined if a quote is not closed. */
export function splitShellWords(text: string): string[] | undefined {
  if (text.replace(WORD, '').trim() !== '') return undefined;
  return (text.match(WORD) ?? []).map((word) =>
    word.replace(
      /\\([\s\S])|'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"/g,
      (_, escaped?: string, single?: string, double?: string) =>
        escaped ?? single ?? (double ?? '').replace(/\\(["\\])/g, '$1'),
    ),
  );
}

/** Parses a `native_specification`. Returns a string that describes the problem if it is invalid. */
export function parseNativeSpecification(text: string): SlurmNativeSpecification | string {
  const words = splitShellWords(text);
  if (!words) return 'has a quote that is not closed';
  const options = new Map<string, string>();
  const rest: string[] = [];
  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? '';
    const [, long, joined, short = '', tail] = /^(?:--([\w-]+)(?:=(.*))?|-(\w)(.+)?)$/s.exec(word) ?? [];
    const name = long ?? SHORT[short] ?? '';
    const from = at;
    if (EXTRACTED.has(name) || INSPECTED.has(name)) options.set(name, joined ?? tail ?? words[++at] ?? '');
    if (name === 'gres') {
      // DRMAA needs Slurm's internal prefix, as in `gres:gpu:1`, whereas sbatch adds the prefix itself.
      const resources = (options.get(name) ?? '').replace(/(^|,)gres[:/]/g, '$1');
      options.set(name, resources);
      rest.push(`--gres=${resources}`);
    } else if (!EXTRACTED.has(name)) rest.push(...words.slice(from, at + 1));
  }
  if (!/^1(-\d+)?$/.test(options.get('nodes') ?? '1'))
    return 'requests several machines, but a job can only run on one';
  let problem: string | undefined;
  const read = (name: string, parse: (value: string) => number | undefined) => {
    const value = options.get(name);
    const parsed = value === undefined ? undefined : parse(value);
    if (value !== undefined && parsed === undefined) problem ??= `has an invalid value in --${name}=${value}`;
    return parsed;
  };
  const tasks = [read('ntasks', parseCoreCount), read('ntasks-per-node', parseCoreCount)].find(
    (one) => one !== undefined,
  );
  const perTask = read('cpus-per-task', parseCoreCount);
  const [memoryMb, walltimeMs] = [read('mem', parseMegabytes), read('time', slurmTimeMs)];
  const memoryPerCoreMb = read('mem-per-cpu', parseMegabytes) || undefined;
  // Without an explicit 0, Slurm would apply the partition's default instead of no limit.
  if (memoryMb === 0) rest.push('--mem=0');
  if (walltimeMs === 0) rest.push('--time=0');
  return (
    problem ?? {
      cores: (tasks ?? perTask) === undefined ? undefined : (tasks ?? 1) * (perTask ?? 1),
      memoryMb: memoryMb === 0 ? null : memoryMb,
      memoryPerCoreMb,
      walltimeMs: walltimeMs === 0 ? null : walltimeMs,
      gpus: gpusOf(options),
      rest,
    }
  );
}

export function parseCoreCount(text: string): number | undefined {
  return /^[1-9]\d{0,5}(\.0)?$/.test(text) ? Number(text) : undefined;
}

export function parseMegabytes(text: string): number | undefined {
  const parts = /^(\d{1,12}(?:\.\d+)?)(?:([KMGT])B?)?$/i.exec(text);
  if (!parts) return undefined;
  return Math.ceil(Number(parts[1]) * 1024 ** ('KMGT'.indexOf((parts[2] ?? 'M').toUpperCase()) - 1));
}

/**
 * Parses a time limit (M, H:M, H:M:S, D-H, D-H:M or D-H:M:S). Returns 0 for no limit. sbatch would read two parts as
 * M:S, but Galaxy submits through slurm-drmaa, which reads H:M.
 */
function slurmTimeMs(text: string): number | undefined {
  if (/^(unlimited|infinite)$/i.test(text)) return 0;
  const parts = /^(?:(\d{1,5})-)?(\d{1,7}(?::\d{1,7}){0,2})$/.exec(text);
  if (!parts) return undefined;
  const clock = (parts[2] ?? '').split(':').map(Number);
  const [hours = 0, minutes = 0, seconds = 0] = parts[1] === undefined && clock.length === 1 ? [0, ...clock] : clock;
  return (((Number(parts[1] ?? 0) * 24 + hours) * 60 + minutes) * 60 + seconds) * 1000;
}

/** Parses a duration in Galaxy's HH:MM:SS format to milliseconds. */
export function parseWalltimeMs(text: string): number | undefined {
  return /^\d+:\d+:\d+$/.test(text) ? slurmTimeMs(text) : undefined;
}

function gpusOf(options: ReadonlyMap<string, string>): number | undefined {
  const requested =
    (options.get('gpus') ?? options.get('gpus-per-node') ?? options.get('gpus-per-task'))?.split(',') ??
    options
      .get('gres')
      ?.split(',')
      .filter((one) => /^gpu(:|$)/.test(one));
  if (!requested?.length) return undefined;
  return requested.reduce((sum, one) => sum + Number(/(?:^|:)(\d+)$/.exec(one)?.[1] ?? 1), 0);
}
