/**
 * Runs a real single-machine Slurm cluster with its own folder and ports. Needs root and Debian's slurmctld, slurmd and
 * munge.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { HANG_MS } from './deadlines.js';
import { takeOwnPort } from './own-port.js';

type Daemon = 'munged' | 'slurmctld' | 'slurmd';

const POLLS_MAX = 900;

export function canRunSlurm(): boolean {
  return process.getuid?.() === 0 && ['munged', 'slurmctld', 'slurmd'].every((name) => existsSync(`/usr/sbin/${name}`));
}

export class OneMachineSlurm {
  readonly folder = mkdtempSync(join(tmpdir(), 'galaxy-slurm-'));
  readonly conf = join(this.folder, 'slurm.conf');
  private readonly daemons = new Map<Daemon, ChildProcess>();

  /** `invisible` is a folder that appears empty on the cluster's machine, and `readOnly` one that it cannot write to. */
  constructor(
    private readonly invisible?: string,
    private readonly readOnly?: string,
  ) {}

  async start(): Promise<void> {
    const at = (name: string) => join(this.folder, name);
    const host = hostname().split('.')[0];
    chmodSync(this.folder, 0o755);
    for (const name of ['state', 'spool']) mkdirSync(at(name));
    writeFileSync(at('munge.key'), randomBytes(128), { mode: 0o600 });
    const settings = [
      ...['ClusterName=test', `SlurmctldHost=${host}(127.0.0.1)`, 'SlurmUser=root', 'SlurmdUser=root'],
      ...['AuthType=auth/munge', `AuthInfo=socket=${at('munge.socket')}`, 'CredType=cred/munge'],
      ...[`SlurmctldPort=${takeOwnPort()}`, `SlurmdPort=${takeOwnPort()}`, 'MessageTimeout=2'],
      ...[`StateSaveLocation=${at('state')}`, `SlurmdSpoolDir=${at('spool')}`],
      ...[`SlurmctldPidFile=${at('slurmctld.pid')}`, `SlurmdPidFile=${at('slurmd.pid')}`],
      ...[`SlurmctldLogFile=${at('slurmctld.log')}`, `SlurmdLogFile=${at('slurmd.log')}`],
      ...['ProctrackType=proctrack/linuxproc', 'TaskPlugin=task/none', 'MpiDefault=none', 'KillWait=2'],
      ...['JobAcctGatherType=jobacct_gather/linux', 'JobAcctGatherFrequency=1', 'JobAcctGatherParams=OverMemoryKill'],
      ...['SchedulerParameters=batch_sched_delay=0,sched_min_interval=0', 'ReturnToService=2'],
      ...['SelectType=select/cons_tres', 'SelectTypeParameters=CR_Core_Memory', 'DefMemPerCPU=200'],
      ...['SlurmdParameters=config_overrides', 'GresTypes=gpu'],
      `NodeName=${host} NodeAddr=127.0.0.1 CPUs=8 RealMemory=4000 Gres=gpu:1 State=UNKNOWN`,
      `PartitionName=main Nodes=${host} Default=YES MaxTime=INFINITE State=UP`,
    ];
    writeFileSync(this.conf, `${settings.join('\n')}\n`);
    // Slurm accepts any device file as a GPU.
    writeFileSync(at('gres.conf'), 'Name=gpu File=/dev/null\n');
    this.begin('munged');
    await this.until(() => existsSync(at('munge.socket')));
    this.begin('slurmctld');
    this.begin('slurmd');
    await this.until(() => this.ask('sinfo', '-h', '-o', '%T') === 'idle');
  }

  begin(daemon: Daemon): void {
    const files = ['key-file=munge.key', 'socket=munge.socket', 'pid-file=munge.pid', 'seed-file=munge.seed'];
    const ofMunge = ['--foreground', '--force', ...files.map((one) => `--${one.replace('=', `=${this.folder}/`)}`)];
    const options = { env: this.environment, stdio: 'ignore' } as const;
    const hiding = ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs -o ro none "$0" && exec "$@"'];
    const before = daemon === 'slurmd' && this.invisible !== undefined ? [...hiding, this.invisible] : [];
    if (daemon === 'slurmd' && this.readOnly !== undefined)
      before.push('unshare', '--mount', 'sh', '-c', 'mount --bind -o ro "$0" "$0" && exec "$@"', this.readOnly);
    const [program = '', ...words] = [...before, `/usr/sbin/${daemon}`, ...(daemon === 'munged' ? ofMunge : ['-D'])];
    this.daemons.set(daemon, spawn(program, words, options));
  }

  async end(daemon: Daemon): Promise<void> {
    const child = this.daemons.get(daemon);
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, 'exit');
    child.kill('SIGTERM');
    const cancel = systemClock.after(10_000, () => child.kill('SIGKILL'));
    await ended;
    cancel();
  }

  ask(program: string, ...args: string[]): string {
    return spawnSync(program, args, { env: this.environment, encoding: 'utf8', timeout: HANG_MS }).stdout.trim();
  }

  async stop(): Promise<void> {
    this.ask('scancel', '--me');
    await Promise.all([this.end('slurmd'), this.end('slurmctld')]);
    await this.end('munged');
    rmSync(this.folder, { recursive: true, force: true });
  }

  private get environment() {
    return { PATH: '/usr/bin:/bin', SLURM_CONF: this.conf };
  }

  private async until(holds: () => boolean): Promise<void> {
    for (let polls = 0; !holds(); polls++) {
      if (polls > POLLS_MAX) throw new Error(`Slurm did not start: see ${this.folder}`);
      await sleep(systemClock, 100);
    }
  }
}
