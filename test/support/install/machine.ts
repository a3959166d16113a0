/**
 * A disposable copy of this machine, on which root can install services. It has its own /etc, /var/lib and processes,
 * and a network with only loopback, so Caddy can reach neither a public certificate authority nor the real trust store.
 */
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../deadlines.js';
import { scratchFolder } from '../processes.js';

const NAMESPACES = ['--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];

export function canCreateTestMachines(): boolean {
  return process.getuid?.() === 0 && spawnSync('unshare', ['--net', ...NAMESPACES, 'true']).status === 0;
}

export class TestMachine {
  readonly environment: Record<string, string> = { PATH: '/run/bin:/usr/sbin:/usr/bin', HOME: '/run' };

  private constructor(
    private readonly child: ChildProcess,
    private readonly scratch: { remove(): void },
  ) {}

  /** Starts a test machine. If `neighbour` is given, both share one loopback network. */
  static async start(neighbour?: TestMachine): Promise<TestMachine> {
    const scratch = scratchFolder('galaxy-machine-');
    const script = [
      'bash',
      join(packageRoot(), 'test/support/install/machine.sh'),
      scratch.path,
      packageRoot(),
      process.execPath,
    ];
    const network = neighbour ? [`--net=/proc/${neighbour.child.pid}/ns/net`, 'unshare'] : ['--net'];
    const child = spawn(neighbour ? 'nsenter' : 'unshare', [...network, ...NAMESPACES, ...script], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const [first] = await Promise.race([once(child.stdout, 'data'), once(child, 'exit')]);
    if (String(first) !== 'ready\n') throw new Error('The namespaces of a test machine could not be prepared.');
    return new TestMachine(child, scratch);
  }

  /** Runs commands in bash as root, in /var/lib, and returns their standard output. The first failure rejects. */
  async run(commands: string): Promise<string> {
    const { pid } = this.child;
    const enter = [`--target=${pid}`, '--mount', '--net', `--pid=/proc/${pid}/ns/pid_for_children`];
    const { stdout } = await promisify(execFile)(
      'nsenter',
      [...enter, 'bash', '--norc', '-ec', `cd /var/lib\n${commands}`],
      {
        env: this.environment,
        timeout: PROCESS_HANG_MS,
      },
    );
    return stdout.trim();
  }

  /** Runs commands as a user, in the home folder and with the variables of a login. */
  runAs(user: string, commands: string): Promise<string> {
    const login = `env HOME=/var/lib/${user} USER=${user} XDG_RUNTIME_DIR=/run/user/$(id -u ${user})`;
    const script = `'cd\n${commands.replaceAll("'", "'\\''")}'`;
    return this.run(`setpriv --reuid ${user} --regid ${user} --init-groups ${login} bash --norc -ec ${script}`);
  }

  async addUser(user: string): Promise<number> {
    return Number(await this.run(`useradd --no-log-init -U -m -d /var/lib/${user} ${user}; id -u ${user}`));
  }

  read(path: string): string {
    return readFileSync(`/proc/${this.child.pid}/root${path}`, 'utf8');
  }

  write(path: string, text: string): void {
    writeFileSync(`/proc/${this.child.pid}/root${path}`, text);
  }

  async stop(): Promise<void> {
    this.child.stdin?.end();
    await once(this.child, 'exit');
    this.scratch.remove();
  }
}
