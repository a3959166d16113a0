/**
 * Connections into a container that has no network. A small process enters its network namespace, connects to a port on the
 * loopback there, and hands the socket to the node over its channel; no byte passes through it. So no port of the machine is
 * opened, and nothing is stored: after a restart the engine says again which process the container is.
 *
 * Rejected: publishing the port on 127.0.0.1, where every user and job of the machine would reach it; `exec` of the engine
 * for each connection, which takes a program that few images have.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readlink } from 'node:fs/promises';
import { Socket } from 'node:net';
import { z } from 'zod';
import { orAborted } from '../../../protocol/runtime/waiting/deadline.js';
import { ENTER_PROGRAM } from '../../toolbox/requirements/interactive-needs.js';
import type { ContainerPlace, RunSpec } from '../run-spec.js';
import { containerName } from '../runners/container.js';
import { asking } from '../runners/local.js';

export interface Connector {
  /** Rejects with a plain clause. */
  connect(port: number, signal: AbortSignal): Promise<Socket>;
  close(): void;
}

/** It ends with its channel. A server may listen on either loopback address. */
const PROGRAM = `
const { connect } = require('node:net');
const attempt = (id, port, [host, ...others]) => {
  const socket = connect({ host, port }, () => process.send({ id }, socket));
  socket.on('error', () => (others.length > 0 ? attempt(id, port, others) : process.send({ id })));
};
process.on('message', ({ id, port }) => attempt(id, port, ['127.0.0.1', '::1']));
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
`;
const SAID_CHARS_MAX = 300;
const answer = z.object({ id: z.number() });

export class ContainerConnector implements Connector {
  private helper: Promise<ChildProcess> | undefined;
  private readonly asked = new Map<number, (socket: Socket | Error) => void>();
  private lastId = 0;
  private isClosed = false;

  /** `path`: of jobs. */
  constructor(private readonly run: { spec: RunSpec; place: ContainerPlace; path: string }) {}

  async connect(port: number, signal: AbortSignal): Promise<Socket> {
    this.helper ??= this.enter().catch((error: unknown) => {
      this.helper = undefined;
      throw error;
    });
    const helper = await orAborted(this.helper, signal);
    const id = ++this.lastId;
    const answered = new Promise<Socket | Error>((resolve) => this.asked.set(id, resolve));
    // A channel that is closed is told by the end of the process.
    helper.send({ id, port }, () => {});
    const got = await orAborted(answered, signal).finally(() => this.asked.delete(id));
    if (got instanceof Error) throw got;
    return got;
  }

  close(): void {
    this.isClosed = true;
    this.helper?.then(
      (helper) => helper.kill('SIGKILL'),
      () => {},
    );
  }

  private async enter(): Promise<ChildProcess> {
    const { spec, place, path } = this.run;
    const ask = asking({ PATH: path, ...place.engineEnvironment });
    const name = containerName({ spec, purpose: 'tool' });
    const { stdout } = await ask([place.engine, 'container', 'inspect', '--format={{.State.Pid}}', name]);
    const pid = Number(stdout.trim());
    if (!Number.isInteger(pid) || pid <= 1) throw new Error('its container does not run');
    // Without root a network namespace is entered by way of the user namespace that owns it.
    const [theirs, ours] = await Promise.all([readlink(`/proc/${pid}/ns/user`), readlink('/proc/self/ns/user')]);
    const user = theirs === ours ? [] : ['--user', '--preserve-credentials'];
    if (this.isClosed) throw new Error('it has ended');
    const helper = spawn(ENTER_PROGRAM, [`--target=${pid}`, ...user, '--net', '--', process.execPath, '-e', PROGRAM], {
      cwd: '/',
      env: { PATH: path },
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    this.follow(helper);
    return helper;
  }

  private follow(helper: ChildProcess): void {
    let said = '';
    helper.stderr?.on('data', (chunk: Buffer) => {
      said = `${said}${chunk}`.slice(0, SAID_CHARS_MAX);
    });
    helper.on('message', (message, handle) => {
      const socket = handle instanceof Socket ? handle.on('error', () => {}) : undefined;
      const give = this.asked.get(answer.safeParse(message).data?.id ?? 0);
      if (give === undefined) socket?.destroy();
      else give(socket ?? new Error('nothing listens on its port'));
    });
    helper.on('error', (error) => {
      said = error.message;
    });
    helper.once('close', () => {
      this.helper = undefined;
      const error = new Error(
        `its container could not be entered (${said.trim().split('\n')[0] || 'no reason given'})`,
      );
      for (const give of this.asked.values()) give(error);
    });
  }
}
