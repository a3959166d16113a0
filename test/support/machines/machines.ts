/**
 * Simulates machines as network namespaces, each with its own address on an isolated bridge. Links can be cut in one or
 * both directions, and machines can be behind NAT. Needs root on Linux, iproute2 and nftables.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { Agent, type ClientRequestArgs } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Duplex } from 'node:stream';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { HANG_MS } from '../deadlines.js';
import { programPath } from '../programs.js';
import { MISSING_PRIVILEGE_PHRASE } from '../stages/stage-count.js';

const PROGRAMS = ['ip', 'nft', 'nsenter'];
const NET = '10.77.0';
/** Prefix of the subnets behind the NAT routers. */
const INNER = '10.78';

export class NamespaceNetwork {
  private readonly namespaces: string[] = [];
  private readonly addresses = new Map<string, string>();
  private readonly relays: ChildProcess[] = [];
  private routers = 0;
  private readonly undo = () => this.remove();

  /** @param folder Folder for the relays' Unix sockets. */
  constructor(private readonly folder: string) {
    process.once('exit', this.undo);
    this.createNamespace('switch');
    this.ip('switch', 'link add br0 type bridge', 'link set br0 up');
  }

  /** Returns why network namespaces are unavailable, worded for a skipped test's title, or undefined if they work. */
  static whyNot(): string | undefined {
    const missing = PROGRAMS.filter((name) => programPath(name) === undefined);
    if (missing.length > 0) return `needs ${missing.join(', ')}`;
    const name = `galaxy-${process.pid}-may`;
    try {
      run('ip', 'netns', 'add', name);
      run('nsenter', `--net=/run/netns/${name}`, 'nft', 'add', 'table', 'inet', 'may');
      run('nsenter', `--net=/run/netns/${name}`, 'sh', '-c', 'echo 1 >/proc/sys/net/ipv4/ip_forward');
      return undefined;
    } catch {
      return `${MISSING_PRIVILEGE_PHRASE} network namespaces`;
    } finally {
      try {
        run('ip', 'netns', 'del', name);
      } catch {
        // The namespace was never created.
      }
    }
  }

  /** Adds a machine to the bridge and returns its address. */
  add(name: string): string {
    this.createNamespace(name);
    const address = `${NET}.${this.addresses.size + 1}`;
    this.plug(name, 'switch', address);
    this.ip('switch', `link set ${portOf(name)} master br0`);
    // Route the inner subnets to the first router, which drops incoming connections.
    this.ip(name, `route add ${INNER}.0.0/16 via ${NET}.254`);
    return address;
  }

  /** Adds a machine behind a NAT router of its own, so that it can only dial out. Returns its private address. */
  addBehindRouter(name: string): string {
    const index = this.routers++;
    const [router, outer, inner] = [`router${index}`, `${NET}.${254 - index}`, `${INNER}.${index}`];
    this.createNamespace(router);
    this.plug(router, 'switch', outer);
    this.ip('switch', `link set ${portOf(router)} master br0`);
    this.createNamespace(name);
    this.plug(name, router, `${inner}.2`);
    // Other machines see the router's address.
    this.addresses.set(name, outer);
    this.ip(router, `addr add ${inner}.1/24 dev ${portOf(name)}`, 'route add default dev eth0');
    this.ip(name, `route add default via ${inner}.1`);
    this.within(router, 'sh', '-c', 'echo 1 >/proc/sys/net/ipv4/ip_forward');
    this.nft(
      router,
      'add table ip nat',
      'add chain ip nat out { type nat hook postrouting priority 100; }',
      'add rule ip nat out oifname eth0 masquerade',
      'add table ip wall',
      'add chain ip wall through { type filter hook forward priority 0; }',
      'add rule ip wall through iifname eth0 ct state new drop',
    );
    return `${inner}.2`;
  }

  /** Returns the command prefix that runs a program on the named machine. */
  launcher(name: string): readonly string[] {
    return ['nsenter', `--net=/run/netns/${this.namespace(name)}`];
  }

  /** Silently drops packets between two machines: in both directions, or only from `from` to `to`. */
  cut(from: string, to: string, direction: 'both' | 'one' = 'both'): void {
    const address = this.addressOf(to);
    this.nft(
      from,
      'add table inet cut',
      'add chain inet cut in { type filter hook input priority 0; }',
      'add chain inet cut out { type filter hook output priority 0; }',
      `add rule inet cut out ip daddr ${address} drop`,
      ...(direction === 'both' ? [`add rule inet cut in ip saddr ${address} drop`] : []),
    );
  }

  /** Silently drops everything that the machine sends, except to itself and to one TCP port of another. */
  allowOnly(name: string, address: string, port: number): void {
    this.nft(
      name,
      'add table inet only',
      'add chain inet only out { type filter hook output priority 0; policy drop; }',
      'add rule inet only out oifname lo accept',
      `add rule inet only out ip daddr ${address} tcp dport ${port} accept`,
    );
  }

  /** Removes all packet filters that `cut` installed on the machine. */
  mend(name: string): void {
    this.nft(name, 'delete table inet cut');
  }

  /** Adds a round-trip delay to all of the machine's traffic. Needs python3. */
  async delay(name: string, roundTripMs: number): Promise<void> {
    const [inner, outer, bridge] = [`in-${name}`, `out-${name}`, `br-${name}`];
    const script = join(packageRoot(), 'test/support/machines/delay.py');
    await this.startRelay('switch', 'python3', script, inner, outer, String(roundTripMs / 2));
    this.ip(
      'switch',
      `link add ${bridge} up type bridge`,
      `link set ${portOf(name)} master ${bridge}`,
      `link set ${inner} master ${bridge} txqueuelen 10000 up`,
      `link set ${outer} master br0 txqueuelen 10000 up`,
    );
  }

  /** Limits each direction of a delayed machine's link, whose queue then holds `queueMs` of traffic. Needs tc. */
  limitRate(name: string, megabits: number, queueMs: number): void {
    const bucket = `root tbf rate ${megabits}mbit burst 128k latency ${queueMs}ms`.split(' ');
    for (const device of [`in-${name}`, `out-${name}`])
      this.within('switch', 'tc', 'qdisc', 'add', 'dev', device, ...bucket);
  }

  /** Returns how many bytes a delayed machine has sent over its link, with all headers. */
  countSentBytes(name: string): number {
    const args = ['-n', this.namespace('switch'), '-json', '-stats', 'link', 'show', `out-${name}`];
    return JSON.parse(execFileSync('ip', args, { encoding: 'utf8', timeout: HANG_MS }))[0].stats64.rx.bytes;
  }

  /** Returns an HTTP agent whose connections originate on the named machine. */
  async agent(name: string, { keepAlive = false } = {}): Promise<Agent> {
    const socket = join(this.folder, `${name}.sock`);
    await this.startRelay(name, process.execPath, join(packageRoot(), 'dist/test/support/machines/relay.js'), socket);
    return new RelayAgent(socket, keepAlive);
  }

  private async startRelay(name: string, ...command: string[]): Promise<void> {
    const [program = '', ...args] = [...this.launcher(name), ...command];
    const relay = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    this.relays.push(relay);
    await new Promise<void>((resolve, reject) => {
      createInterface({ input: relay.stdout }).once('line', () => resolve());
      relay.once('exit', (code) => reject(new Error(`the relay exited (${code})`)));
    });
  }

  /** Deletes all namespaces and relays. Processes on the machines keep running without a network. */
  remove(): void {
    process.off('exit', this.undo);
    for (const relay of this.relays.splice(0)) relay.kill('SIGKILL');
    for (let last = this.namespaces.pop(); last !== undefined; last = this.namespaces.pop())
      run('ip', 'netns', 'del', last);
  }

  private createNamespace(name: string): void {
    const namespace = `galaxy-${process.pid}-${name}`;
    run('ip', 'netns', 'add', namespace);
    this.namespaces.push(namespace);
    this.ip(name, 'link set lo up');
  }

  /** Connects a machine to the namespace `into` with a veth pair, whose machine-side end is `eth0`. */
  private plug(name: string, into: string, address: string): void {
    this.addresses.set(name, address);
    this.ip(into, `link add ${portOf(name)} type veth peer name eth0 netns ${this.namespace(name)}`);
    this.ip(into, `link set ${portOf(name)} up`);
    this.ip(name, `addr add ${address}/24 dev eth0`, 'link set eth0 up');
  }

  private addressOf(name: string): string {
    const address = this.addresses.get(name);
    if (address === undefined) throw new Error(`there is no machine ${name}`);
    return address;
  }

  private namespace(name: string): string {
    const namespace = this.namespaces.find((one) => one.endsWith(`-${name}`));
    if (namespace === undefined) throw new Error(`there is no machine ${name}`);
    return namespace;
  }

  private ip(name: string, ...commands: string[]): void {
    for (const command of commands) run('ip', '-n', this.namespace(name), ...command.split(' '));
  }

  private nft(name: string, ...commands: string[]): void {
    this.within(name, 'nft', commands.join('; '));
  }

  private within(name: string, ...command: string[]): void {
    const [program = '', ...args] = [...this.launcher(name), ...command];
    run(program, ...args);
  }
}

/** Returns the name of a machine's bridge port, within the 15-character limit for network devices. */
function portOf(name: string): string {
  return `to-${name.slice(0, 12)}`;
}

function run(program: string, ...args: string[]): void {
  execFileSync(program, args, { stdio: ['ignore', 'ignore', 'pipe'], timeout: HANG_MS });
}

class RelayAgent extends Agent {
  constructor(
    private readonly socket: string,
    keepAlive: boolean,
  ) {
    super({ keepAlive });
  }

  override createConnection(options: ClientRequestArgs): Duplex {
    const stream = connect(this.socket);
    stream.write(`${options.host} ${options.port}\n`);
    return stream;
  }
}
