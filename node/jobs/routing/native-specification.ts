/**
 * A `native_specification`: arguments of sbatch in one text. Cores, memory and time are taken out of it and become
 * figures of the destination, so that each is said to Slurm once, and the tool is told what it really has.
 */

export interface Specification {
  cores: number | undefined;
  /** null: Slurm's 0, which is no bound. */
  memoryMb: number | null | undefined;
  memoryPerCoreMb: number | undefined;
  walltimeMs: number | null | undefined;
  gpus: number | undefined;
  /** All other words, and those that ask for GPUs, which may name a kind. */
  rest: string[];
}

const SHORT: Record<string, string> = { n: 'ntasks', c: 'cpus-per-task', t: 'time', N: 'nodes', G: 'gpus' };
const TAKEN = new Set(['ntasks', 'ntasks-per-node', 'cpus-per-task', 'mem', 'mem-per-cpu', 'time']);
const SEEN = new Set(['nodes', 'gres', 'gpus', 'gpus-per-node']);
const WORD = /(?:[^\s'"\\]|\\[\s\S]|'[^']*'|"(?:[^"\\]|\\[\s\S])*")+/g;

/** As a shell splits it, without expanding anything. Undefined: a quote is not closed. */
export function splitWords(text: string): string[] | undefined {
  if (text.replace(WORD, '').trim() !== '') return undefined;
  return (text.match(WORD) ?? []).map((word) =>
    word.replace(
      /\\([\s\S])|'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"/g,
      (_, escaped?: string, single?: string, double?: string) =>
        escaped ?? single ?? (double ?? '').replace(/\\(["\\])/g, '$1'),
    ),
  );
}

/** A text says what is wrong, as a clause. */
export function readSpecification(text: string): Specification | string {
  const words = splitWords(text);
  if (!words) return 'has a quote that is not closed';
  const said = new Map<string, string>();
  const rest: string[] = [];
  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? '';
    const [, long, joined, short = '', tail] = /^(?:--([\w-]+)(?:=(.*))?|-(\w)(.+)?)$/s.exec(word) ?? [];
    const name = long ?? SHORT[short] ?? '';
    const from = at;
    if (TAKEN.has(name) || SEEN.has(name)) said.set(name, joined ?? tail ?? words[++at] ?? '');
    if (!TAKEN.has(name)) rest.push(...words.slice(from, at + 1));
  }
  if (!/^1(-\d+)?$/.test(said.get('nodes') ?? '1')) return 'asks for several machines, and a job runs on one';
  let wrong: string | undefined;
  const read = (name: string, parse: (value: string) => number | undefined) => {
    const value = said.get(name);
    const figure = value === undefined ? undefined : parse(value);
    if (value !== undefined && figure === undefined) wrong ??= `has --${name}=${value}, which is no figure of sbatch`;
    return figure;
  };
  const tasks = [read('ntasks', count), read('ntasks-per-node', count)].find((one) => one !== undefined);
  const perTask = read('cpus-per-task', count);
  const [memoryMb, walltimeMs] = [read('mem', megabytes), read('time', slurmTimeMs)];
  const memoryPerCoreMb = read('mem-per-cpu', megabytes) || undefined;
  return (
    wrong ?? {
      cores: (tasks ?? perTask) === undefined ? undefined : (tasks ?? 1) * (perTask ?? 1),
      memoryMb: memoryMb === 0 ? null : memoryMb,
      memoryPerCoreMb,
      walltimeMs: walltimeMs === 0 ? null : walltimeMs,
      gpus: gpusOf(said),
      rest,
    }
  );
}

export function count(text: string): number | undefined {
  return /^[1-9]\d{0,5}(\.0)?$/.test(text) ? Number(text) : undefined;
}

function megabytes(text: string): number | undefined {
  const parts = /^(\d{1,12}(?:\.\d+)?)(?:([KMGT])B?)?$/i.exec(text);
  if (!parts) return undefined;
  return Math.ceil(Number(parts[1]) * 1024 ** ('KMGT'.indexOf((parts[2] ?? 'M').toUpperCase()) - 1));
}

/** M, M:S, H:M:S, D-H, D-H:M or D-H:M:S. 0: no bound. */
function slurmTimeMs(text: string): number | undefined {
  if (/^(unlimited|infinite)$/i.test(text)) return 0;
  const parts = /^(?:(\d{1,5})-)?(\d{1,7}(?::\d{1,7}){0,2})$/.exec(text);
  if (!parts) return undefined;
  const clock = (parts[2] ?? '').split(':').map(Number);
  const [hours = 0, minutes = 0, seconds = 0] = parts[1] === undefined && clock.length < 3 ? [0, ...clock] : clock;
  return (((Number(parts[1] ?? 0) * 24 + hours) * 60 + minutes) * 60 + seconds) * 1000;
}

/** Galaxy's HH:MM:SS. */
export function clockTimeMs(text: string): number | undefined {
  return /^\d+:\d+:\d+$/.test(text) ? slurmTimeMs(text) : undefined;
}

function gpusOf(said: ReadonlyMap<string, string>): number | undefined {
  const asked =
    (said.get('gpus') ?? said.get('gpus-per-node'))?.split(',') ??
    said
      .get('gres')
      ?.split(',')
      .filter((one) => /^gpu(:|$)/.test(one));
  if (!asked?.length) return undefined;
  return asked.reduce((sum, one) => sum + Number(/(?:^|:)(\d+)$/.exec(one)?.[1] ?? 1), 0);
}
