/**
 * Runs a real single-machine HTCondor pool with its own folder and ports, from the programs that .ci/unpack-htcondor
 * provides. HTCondor takes no jobs from root, so its programs run as `nobody` in a user namespace, where that user owns
 * the test's files.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { HANG_MS } from './deadlines.js';
import { takeOwnPort } from './own-port.js';

const DAEMONS = ['collector', 'negotiator', 'schedd', 'startd'] as const;
type Daemon = (typeof DAEMONS)[number];

const UNPACKED = process.env.GALAXY_TEST_HTCONDOR ?? join(tmpdir(), 'galaxy-htcondor');
const PROGRAMS = join(UNPACKED, 'bin');
const AS_NOBODY = ['/usr/bin/unshare', '--map-user=65534', '--map-group=65534'];
const POLLS_MAX = 300;

export function canRunHtcondor(): boolean {
  return process.getuid?.() === 0 && existsSync(PROGRAMS);
}

export class OneMachineHtcondor {
  readonly folder = mkdtempSync(join(tmpdir(), 'galaxy-pool-'));
  readonly conf = join(this.folder, 'condor_config');
  /** The folder of the commands that the node runs. */
  readonly commands = join(this.folder, 'bin');
  /** The folder of HTCondor's programs and libraries. */
  readonly programs = UNPACKED;
  private readonly port = takeOwnPort();
  private readonly daemons = new Map<Daemon, ChildProcess>();

  /** `invisible` is a folder that appears empty on the pool's machine. */
  constructor(private readonly invisible: string) {}

  async start(): Promise<void> {
    for (const name of ['bin', 'log', 'spool', 'execute']) mkdirSync(join(this.folder, name));
    for (const name of ['submit', 'q', 'rm', 'hold', 'release', 'vacate_job', 'history', 'status']) {
      const script = `#!/bin/sh\nexec ${AS_NOBODY.join(' ')} ${PROGRAMS}/condor_${name} "$@"\n`;
      writeFileSync(join(this.commands, `condor_${name}`), script, { mode: 0o755 });
    }
    this.configure();
    for (const daemon of DAEMONS) {
      this.begin(daemon);
      if (daemon === 'collector') await this.until(() => existsSync(join(this.folder, 'log/.collector_address')));
    }
    await this.until(() => this.ask('condor_status', '-af', 'State') === 'Unclaimed');
  }

  /** Writes the configuration with further settings. A daemon reads it when it begins. */
  configure(...added: string[]): void {
    const settings = [
      ...[`LOCAL_DIR=${this.folder}`, `RELEASE_DIR=${PROGRAMS}`, 'RUN=$(LOG)', 'LOCK=$(LOG)'],
      ...['BIN', 'SBIN', 'LIBEXEC'].map((name) => `${name}=${PROGRAMS}`),
      ...['NETWORK_INTERFACE=127.0.0.1', 'BIND_ALL_INTERFACES=false', 'ENABLE_IPV6=false', 'USE_SHARED_PORT=false'],
      ...['NETWORK_HOSTNAME=localhost', 'CONDOR_HOST=127.0.0.1', `COLLECTOR_HOST=127.0.0.1:${this.port}`],
      ...['SEC_DEFAULT_AUTHENTICATION=REQUIRED', 'SEC_DEFAULT_AUTHENTICATION_METHODS=FS', 'UID_DOMAIN=localhost'],
      ...['READ', 'WRITE', 'DAEMON', 'NEGOTIATOR', 'ADMINISTRATOR'].map((level) => `ALLOW_${level}=nobody@*`),
      ...['NUM_CPUS=8', 'MEMORY=4000', 'BASE_CGROUP=', 'MOUNT_UNDER_SCRATCH=', 'RUNBENCHMARKS=false'],
      ...['STARTER_LIST=STARTER', 'ENABLE_URL_TRANSFERS=false', 'JAVA=', 'DOCKER=', 'SINGULARITY=', 'MAIL=/bin/true'],
      ...['use FEATURE:PartitionableSlot', 'STARTD_DETECT_GPUS=false', 'MACHINE_RESOURCE_GPUs=GPU-1'],
      ...['ENVIRONMENT_FOR_AssignedGPUs=CUDA_VISIBLE_DEVICES', 'Site="here"', 'STARTD_ATTRS=Site'],
      // Without root's cgroups, the machine's policy enforces memory limits.
      'use POLICY:HOLD_IF_MEMORY_EXCEEDED',
      ...['NEGOTIATOR', 'NEGOTIATOR_MIN', 'SCHEDD_MIN', 'PERIODIC_EXPR', 'POLLING', 'UPDATE', 'STARTER_UPDATE']
        .concat('STARTER_INITIAL_UPDATE', 'PID_SNAPSHOT', 'PROCD_MAX_SNAPSHOT')
        .map((name) => `${name}_INTERVAL=1`),
      ...['NEGOTIATOR_CYCLE_DELAY=1', 'SCHEDD_INTERVAL=2', 'CONDOR_FSYNC=false', 'CLAIM_WORKLIFE=0'],
      // No master starts the daemons, so they share no session key.
      'SEC_USE_FAMILY_SESSION=false',
      ...added,
    ];
    writeFileSync(this.conf, `${settings.join('\n')}\n`);
  }

  begin(daemon: Daemon): void {
    const hiding = ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs -o ro none "$0" && exec "$@"', this.invisible];
    const command = [
      ...AS_NOBODY,
      `${PROGRAMS}/condor_${daemon}`,
      '-f',
      ...(daemon === 'collector' ? ['-p', String(this.port)] : []),
    ];
    const [program = '', ...words] = daemon === 'startd' ? [...hiding, ...command] : command;
    this.daemons.set(daemon, spawn(program, words, { env: this.environment, stdio: 'ignore' }));
  }

  signal(daemon: Daemon, signal: NodeJS.Signals): void {
    this.daemons.get(daemon)?.kill(signal);
  }

  /** Shuts a daemon down quickly. The schedd leaves its jobs running, and the startd kills them. */
  async end(daemon: Daemon): Promise<void> {
    const child = this.daemons.get(daemon);
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, 'exit');
    child.kill('SIGQUIT');
    const cancel = systemClock.after(10_000, () => child.kill('SIGKILL'));
    await ended;
    cancel();
  }

  ask(command: string, ...args: string[]): string {
    const options = { env: this.environment, encoding: 'utf8', timeout: HANG_MS } as const;
    return spawnSync(join(this.commands, command), args, options).stdout.trim();
  }

  async stop(): Promise<void> {
    for (const daemon of DAEMONS.toReversed()) await this.end(daemon);
    rmSync(this.folder, { recursive: true, force: true });
  }

  private get environment() {
    return { PATH: '/usr/bin:/bin', CONDOR_CONFIG: this.conf };
  }

  private async until(holds: () => boolean): Promise<void> {
    for (let polls = 0; !holds(); polls++) {
      if (polls > POLLS_MAX) throw new Error(`HTCondor did not start: see ${this.folder}`);
      await sleep(systemClock, 300);
    }
  }
}
