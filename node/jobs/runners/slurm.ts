/** Slurm, by its command line. Rejected: its REST service and DRMAA, which few clusters offer. */
import type { BatchJob, BatchSystem, Gone, Listed } from './batch.js';
import type { Ask } from './local.js';
import type { RunState } from './runner.js';

/** A job in one of these states never runs again. */
const ENDED = /^(BOOT_FAIL|CANCELLED|COMPLETED|DEADLINE|FAILED|NODE_FAIL|OUT_OF_MEMORY|PREEMPTED|TIMEOUT)\b/;
const WAITING = /^(PENDING|CONFIGURING|REQUEUE)/;
/** What passes: the controller is away or overloaded, or the user has as many jobs there as she may. */
const PASSING = /unable to contact|timed out|temporarily|socket|connect|zero bytes|munge|MaxSubmit|GrpSubmit/i;

export class Slurm implements BatchSystem {
  readonly name = 'Slurm';

  constructor(private readonly ask: Ask) {}

  async submit(job: BatchJob): Promise<{ id: string } | { refused: string }> {
    // Its id would be looked for, and cancelled, in the wrong cluster.
    if (job.arguments.some((word) => /^(-M|--clusters?\b)/.test(word))) {
      return { refused: 'jobs cannot be sent to another cluster (--clusters). Name it by SLURM_CONF of the node.' };
    }
    const { exitCode, stdout, said } = await this.ask(['sbatch', ...sbatchArguments(job)]);
    const id = /^(\d+)(;\S+)?$/m.exec(stdout)?.[1];
    if (exitCode === 0 && id !== undefined) return { id };
    if (exitCode === null || PASSING.test(said)) throw new Error(said);
    return { refused: said };
  }

  async list(): Promise<Listed[]> {
    const { exitCode, stdout, said } = await this.ask(['squeue', '--me', '-h', '-a', '-t', 'all', '-o', '%i|%T|%r|%j']);
    if (exitCode !== 0) throw new Error(said);
    return stdout.split('\n').flatMap((line) => {
      const [id = '', state = '', reason = '', ...name] = line.split('|');
      return id === '' ? [] : [{ id, name: name.join('|'), state: stateOf(state, reason) }];
    });
  }

  /** The controller forgets a job after five minutes; sacct knows it where there is a database. */
  async explain(id: string, listed: Gone | undefined, messages: string): Promise<Gone> {
    if (/exceeded memory limit|oom[-_]kill/i.test(messages)) return ended('OUT_OF_MEMORY');
    if (/due to time limit/i.test(messages)) return ended('TIMEOUT');
    if (listed !== undefined) return listed;
    const { exitCode, stdout } = await this.ask(['sacct', '-n', '-X', '-P', '-o', 'State', '-j', id]);
    const state = exitCode === 0 ? ENDED.exec(stdout.trim())?.[1] : undefined;
    return state === undefined ? { is: 'gone', why: 'Slurm does not know the job any more' } : ended(state);
  }

  async cancel(id: string): Promise<void> {
    await this.ask(['scancel', id]);
  }
}

/** The administrator's arguments stand between what they may change and what the node depends on. */
export function sbatchArguments(job: BatchJob): string[] {
  const { cores, memoryMb, gpus, walltimeMs } = job;
  const has = (option: RegExp) => job.arguments.some((word) => option.test(word));
  return [
    ...['--ntasks=1', `--cpus-per-task=${Math.ceil(cores)}`],
    ...(memoryMb === undefined || has(/^--mem(=|$|-per-)/) ? [] : [`--mem=${Math.ceil(memoryMb)}M`]),
    // Not --gres, of which the administrator's own would take the place.
    ...(gpus === 0 || has(/^(-G|--gpus|(--gres=)?(\S+,)?gpu(:|$))/) ? [] : [`--gpus=${gpus}`]),
    // Not a minute more: an administrator often asks for exactly what a partition allows.
    ...(walltimeMs === null ? [] : [`--time=${Math.ceil(walltimeMs / 60_000)}`]),
    ...job.arguments,
    ...['--parsable', '--no-requeue', `--job-name=${job.name}`, '--chdir=/'],
    ...['output', 'error'].map((stream) => `--${stream}=${job.messages.replaceAll('%', '%%')}`),
    job.script,
  ];
}

function stateOf(state: string, reason: string): RunState {
  if (ENDED.test(state)) return ended(state);
  return WAITING.test(state) ? { is: 'queued', why: reason === 'None' ? 'just submitted' : reason } : { is: 'running' };
}

function ended(state: string): Gone {
  if (state === 'OUT_OF_MEMORY')
    return { is: 'gone', why: 'Slurm ended it for its memory', failure: 'memory_limit_reached' };
  if (state === 'TIMEOUT' || state === 'DEADLINE') {
    return { is: 'gone', why: 'Slurm ended it at its time limit', failure: 'walltime_reached' };
  }
  if (state === 'CANCELLED') return { is: 'gone', why: 'somebody cancelled it in Slurm', failure: 'unknown_error' };
  return { is: 'gone', why: `Slurm says that it ended as ${state}` };
}
