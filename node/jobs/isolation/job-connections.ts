/**
 * Finds out whether a TCP connection to this node may come from one of its jobs, which share its addresses and its system
 * user. A job can hide its socket, so a connection of that user is cleared only when a process that is no job holds it.
 */
import { readdir, readFile, readlink } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { endianness, networkInterfaces } from 'node:os';
import { isLoopbackHost, normaliseIpAddress, parseIpAddress } from '../../../protocol/runtime/addresses.js';
import { JOB_PROCESS_MARKER_ENV_VARIABLE } from '../run-spec.js';

type SocketOwner = { uid: number; inode: string };

/** The kernel can omit a row of its socket table if other sockets close while the table is read. */
const TABLE_READS_MAX = 3;

export class JobConnectionCheck {
  private readonly cleared = new WeakSet<Socket>();
  private readonly checks = new WeakMap<Socket, Promise<void>>();
  /** The connections that wait for the next search, which serves them all. */
  private next: { sockets: Socket[]; done: Promise<void> } | undefined;
  private running: Promise<void> = Promise.resolve();
  /** The process that held the last cleared connection. It is searched first, because it is probably the proxy. */
  private lastHolder = String(process.pid);

  /** Whether `check` has shown that the connection is not a job's. */
  isCleared(socket: Socket): boolean {
    return this.cleared.has(socket);
  }

  /** Examines a connection once. Never rejects. */
  check(socket: Socket): Promise<void> {
    const known = this.checks.get(socket);
    if (known) return known;
    if (this.next === undefined) {
      const sockets: Socket[] = [];
      const search = () => {
        this.next = undefined;
        return this.search(sockets).catch(() => {});
      };
      this.running = this.running.then(search);
      this.next = { sockets, done: this.running };
    }
    this.next.sockets.push(socket);
    this.checks.set(socket, this.next.done);
    return this.next.done;
  }

  private async search(sockets: readonly Socket[]): Promise<void> {
    const own = listOwnAddresses();
    let unknown: Socket[] = [];
    for (const socket of sockets) {
      const address = socket.remoteAddress ?? '127.0.0.1';
      if (isLoopbackHost(address) || own.includes(normaliseIpAddress(address))) unknown.push(socket);
      else this.cleared.add(socket);
    }
    const byInode = new Map<string, Socket>();
    for (let reads = 0; reads < TABLE_READS_MAX && unknown.length > 0; reads++) {
      const table = await readSocketTable();
      unknown = unknown.filter((socket) => {
        const owner = listTableKeys(socket).flatMap((key) => table.get(key) ?? [])[0];
        // The kernel shows root as the owner of a socket that was closed, and 0 as its inode.
        const isForeign = owner !== undefined && owner.inode !== '0' && owner.uid !== process.geteuid?.();
        // A system without this table cannot isolate jobs either.
        if (isForeign || table.size === 0) this.cleared.add(socket);
        else if (owner !== undefined && owner.inode !== '0') byInode.set(`socket:[${owner.inode}]`, socket);
        return owner === undefined && table.size > 0;
      });
    }
    if (byInode.size > 0) await this.findHolders(byInode);
  }

  private async findHolders(byInode: Map<string, Socket>): Promise<void> {
    const namespace = await readlink('/proc/self/ns/pid');
    const pids = (await readdir('/proc')).filter((name) => /^\d+$/.test(name)).reverse();
    for (const pid of new Set([this.lastHolder, ...pids])) {
      if (byInode.size === 0) return;
      // An isolated job cannot leave its process namespace. Other jobs are known by their environment.
      if ((await readlink(`/proc/${pid}/ns/pid`).catch(() => '')) !== namespace) continue;
      const names = await readdir(`/proc/${pid}/fd`).catch(() => []);
      const files = await Promise.all(names.map((name) => readlink(`/proc/${pid}/fd/${name}`).catch(() => '')));
      const held = files.flatMap((file) => byInode.get(file) ?? []);
      if (held.length === 0) continue;
      for (const file of files) byInode.delete(file);
      const environment = await readFile(`/proc/${pid}/environ`, 'latin1').catch(() => undefined);
      if (environment === undefined || `\0${environment}`.includes(`\0${JOB_PROCESS_MARKER_ENV_VARIABLE}=`)) continue;
      this.lastHolder = pid;
      for (const socket of held) this.cleared.add(socket);
    }
  }
}

function listOwnAddresses(): string[] {
  return Object.values(networkInterfaces()).flatMap((all = []) =>
    all.map(({ address }) => normaliseIpAddress(address)),
  );
}

/** Reads the owners of this machine's TCP sockets, by their local and remote address. */
async function readSocketTable(): Promise<Map<string, SocketOwner>> {
  const texts = await Promise.all(
    ['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'latin1').catch(ifMissing)),
  );
  const table = new Map<string, SocketOwner>();
  for (const [, key = '', uid, inode = '0'] of texts
    .join('')
    .matchAll(/^ *\d+: (\S+ \S+)(?: \S+){4} +(\d+) +\d+ (\d+)/gm)) {
    // A closed socket with the same addresses may linger beside the open one.
    if (inode !== '0' || !table.has(key)) table.set(key, { uid: Number(uid), inode });
  }
  return table;
}

function ifMissing(error: NodeJS.ErrnoException): string {
  if (error.code !== 'ENOENT') throw error;
  return '';
}

/** Returns the keys under which the table may list the client's end. An IPv6 socket can have an IPv4 connection. */
function listTableKeys({ remoteAddress, remotePort, localAddress, localPort }: Socket): string[] {
  const [client, server] = [remoteAddress, localAddress].map((address) => parseIpAddress(address ?? ''));
  if (client === undefined || server === undefined) return [];
  const keyOf = (bits: number, prefix: bigint) =>
    `${formatEnd(prefix | client.value, bits, remotePort)} ${formatEnd(prefix | server.value, bits, localPort)}`;
  return client.bits === 32 ? [keyOf(32, 0n), keyOf(128, 0xffffn << 32n)] : [keyOf(128, 0n)];
}

function formatEnd(address: bigint, bits: number, port = 0): string {
  const bytes = Buffer.from(address.toString(16).padStart(bits / 4, '0'), 'hex');
  if (endianness() === 'LE') bytes.swap32();
  return `${bytes.toString('hex')}:${port.toString(16).padStart(4, '0')}`.toUpperCase();
}
