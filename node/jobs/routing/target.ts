/** An environment of job_conf, or a destination of TPV evaluated for one job; and what a job gets there. */
import type { Destination } from '../destination.js';
import type { RoutingDefaults } from './facts.js';
import { clockTimeMs, count, readSpecification } from './native-specification.js';
import type { Place, RoutingProblem } from './problems.js';
import type { EnvItem, ResubmitItem } from './settings.js';

export interface Target {
  id: string;
  place: Place;
  runner: string | undefined;
  tags: readonly string[];
  cores?: number | undefined;
  memoryGb?: number | undefined;
  gpus?: number | undefined;
  params: ReadonlyMap<string, string>;
  env: readonly EnvItem[];
  /** Throws Halt. */
  resubmit(): (ResubmitItem & { place: Place })[];
}

/** By their names in job_conf. `drmaa`: of a batch system that is not known. `other`: what it loads. */
export type Runners = ReadonlyMap<string, 'local' | 'slurm' | 'drmaa' | { other: string }>;

export type Provision = Omit<Destination, 'claim' | 'outputBytesMax'>;
export type Refusal = Pick<RoutingProblem, 'level' | 'message'>;

const mistake = (message: string): Refusal => ({ level: 'error', message });

export function noSuchEnvironment(name: string): string {
  return `There is no environment with the id or tag ${name}. Add it, or name another.`;
}

/** `specification`: DRMAA is taken for Slurm when it has long options, which no other batch system has. */
export function runnerOf(
  name: string | undefined,
  specification: string,
  runners: Runners,
): 'local' | 'slurm' | Refusal {
  if (name === undefined) return mistake('It names no runner. Add `runner: local` or `runner: slurm`.');
  const kind = runners.get(name);
  if (kind === 'local' || kind === 'slurm') return kind;
  if (kind === 'drmaa' && /(^|\s)--[a-z]/.test(specification)) return 'slurm';
  if (kind === undefined)
    return mistake(`Its runner ${name} is not among the runners of job_conf. Use local or slurm.`);
  const what = kind === 'drmaa' ? 'DRMAA, and nothing shows that Slurm is behind it' : kind.other;
  return { level: 'waits', message: `Its runner ${name} is ${what}. Jobs run locally or by Slurm: use one of these.` };
}

export function provisionOf(target: Target, runners: Runners, defaults: RoutingDefaults): Provision | Refusal {
  const specification = target.params.get('native_specification') ?? '';
  const runner = runnerOf(target.runner, specification, runners);
  if (typeof runner !== 'string') return runner;
  const provision: Provision = {
    environment: target.id,
    runner,
    cores: target.cores === undefined ? defaults.cores : Math.max(1, Math.ceil(target.cores)),
    memoryMb: target.memoryGb ? Math.ceil(target.memoryGb * 1024) : defaults.memoryMb,
    gpus: Math.ceil(target.gpus ?? 0),
    walltimeMs: defaults.walltimeMs,
    ...variablesOf(target.env),
    submitArguments: [],
  };
  return runner === 'local' ? locally(provision, target.params) : bySlurm(provision, specification);
}

function locally(provision: Provision, params: Target['params']): Provision | Refusal {
  const [slots, mem, walltime] = [params.get('local_slots'), params.get('mem'), params.get('walltime')];
  const cores = slots === undefined ? provision.cores : count(slots);
  if (cores === undefined) return mistake(`local_slots is "${slots}". Give a whole number from 1.`);
  if (mem !== undefined && !(Number(mem) > 0 && Number(mem) < 2 ** 31)) {
    return mistake(`mem is "${mem}". Give a number of gigabytes.`);
  }
  const walltimeMs = walltime === undefined ? provision.walltimeMs : clockTimeMs(walltime);
  if (walltimeMs === undefined) return mistake(`walltime is "${walltime}". Give it as HH:MM:SS.`);
  const memoryMb = mem === undefined ? provision.memoryMb : Math.ceil(Number(mem) * 1024);
  return { ...provision, cores, memoryMb, walltimeMs: walltimeMs || null };
}

function bySlurm(provision: Provision, specification: string): Provision | Refusal {
  if (specification.trim() === '') {
    return { ...provision, submitArguments: provision.gpus > 0 ? [`--gres=gpu:${provision.gpus}`] : [] };
  }
  const said = readSpecification(specification);
  if (typeof said === 'string') return mistake(`Its native_specification ${said}. Mend it.`);
  const cores = said.cores ?? provision.cores;
  const otherwiseMb = said.memoryPerCoreMb === undefined ? provision.memoryMb : said.memoryPerCoreMb * cores;
  return {
    ...provision,
    cores,
    memoryMb: said.memoryMb === undefined ? otherwiseMb : said.memoryMb,
    walltimeMs: said.walltimeMs === undefined ? provision.walltimeMs : said.walltimeMs,
    gpus: said.gpus ?? provision.gpus,
    submitArguments: said.rest,
  };
}

/**
 * Galaxy writes each item as a line of the job's script, values in double quotes. So a value that needs the shell
 * becomes such a line, and so does every one after the first line, to keep their order.
 */
function variablesOf(items: readonly EnvItem[]): Pick<Destination, 'env' | 'setUp'> {
  const plain = new Map<string, string>();
  const lines: string[] = [];
  for (const item of items) {
    if (item.kind !== 'variable') lines.push(item.kind === 'file' ? `. "${item.text}"` : item.text);
    else if (item.raw) lines.push(`export ${item.name}=${item.text}`);
    else if (/[$`]/.test(item.text)) lines.push(`export ${item.name}="${item.text}"`);
    else {
      plain.set(item.name, item.text);
      if (lines.length > 0) lines.push(`export ${item.name}='${item.text.replaceAll("'", "'\\''")}'`);
    }
  }
  return { env: Object.fromEntries(plain), ...(lines.length > 0 && { setUp: lines.join('\n') }) };
}
