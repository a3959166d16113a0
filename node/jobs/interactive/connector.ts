/**
 * Opens connections into a container that has no network. A helper process enters the container's network namespace,
 * connects to a loopback port and passes the socket to the node over IPC, so no data flows through the helper. No host
 * port is opened and no state is stored: the engine reports the container's PID after a restart.
 *
 * Publishing the port on 127.0.0.1 would expose it to every local user and job. Using the engine's `exec` for each
 * connection would need a program that few images have.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readlink } from 'node:fs/promises';
import { Socket } from 'node:net';
import { z } from 'zod';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { NSENTER_PROGRAM } from '../../toolbox/requirements/interactive-needs.js';
import type { ContainerSpec, JobRunSpec } from '../run-spec.js';
import { getJobContainerName } from '../runners/container.js';
import { createCommandExecutor } from '../runners/local.js';

export interface ContainerPortConnector {
  /** Connects to a port inside the container. The message of a rejection is a clause for the user. */
  connect(port: number, signal: AbortSignal): Promise<Socket>;
  close(): void;
}

/** Source of the helper process. It tries both loopback addresses, and exits when its IPC channel closes. */
const PROGRAM = `
const { connect } = require('node:net');
const attempt = (id, port, [host, ...others]) => {
  const socket = connect({ host, port }, () => process.send({ id }, socket));
  socket.on('error', () => (others.length > 0 ? attempt(id, port, others) : process.send({ id })));
};
process.on('message', ({ id, port }) => attempt(id, port, ['127.0.0.1', '::1']));
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
`;
const STDERR_CHARS_MAX = 300;
const responseSchema = z.object({ id: z.number() });

export class ContainerNamespacePortConnector implements ContainerPortConnector {
  private helper: Promise<ChildProcess> | undefined;
  private readonly pending = new Map<number, (socket: Socket | Error) => void>();
  private lastId = 0;
  private isClosed = false;

  /** `path` is the PATH used for jobs. */
  constructor(private readonly run: { spec: JobRunSpec; place: ContainerSpec; path: string }) {}

  async connect(port: number, signal: AbortSignal): Promise<Socket> {
    this.helper ??= this.enter().catch((error: unknown) => {
      this.helper = undefined;
      throw error;
    });
    const helper = await raceWithAbortSignal(this.helper, signal);
    const id = ++this.lastId;
    const answered = new Promise<Socket | Error>((resolve) => this.pending.set(id, resolve));
    // Ignore send errors. A closed channel is reported when the helper exits.
    helper.send({ id, port }, () => {});
    const result = await raceWithAbortSignal(answered, signal).finally(() => this.pending.delete(id));
    if (result instanceof Error) throw result;
    return result;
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
    const ask = createCommandExecutor({ PATH: path, ...place.engineEnvironment });
    const name = getJobContainerName({ spec, purpose: 'tool' });
    const { stdout } = await ask([place.engine, 'container', 'inspect', '--format={{.State.Pid}}', name]);
    const pid = Number(stdout.trim());
    if (!Number.isInteger(pid) || pid <= 1) throw new Error('its container is not running');
    // Without root, entering a network namespace requires entering the user namespace that owns it.
    const [theirs, ours] = await Promise.all([readlink(`/proc/${pid}/ns/user`), readlink('/proc/self/ns/user')]);
    const user = theirs === ours ? [] : ['--user', '--preserve-credentials'];
    if (this.isClosed) throw new Error('its job has finished');
    const helper = spawn(
      NSENTER_PROGRAM,
      [`--target=${pid}`, ...user, '--net', '--', process.execPath, '-e', PROGRAM],
      {
        cwd: '/',
        env: { PATH: path },
        stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      },
    );
    this.follow(helper);
    return helper;
  }

  private follow(helper: ChildProcess): void {
    let errorText = '';
    helper.stderr?.on('data', (chunk: Buffer) => {
      errorText = `${errorText}${chunk}`.slice(0, STDERR_CHARS_MAX);
    });
    helper.on('message', (message, handle) => {
      const socket = handle instanceof Socket ? handle.on('error', () => {}) : undefined;
      const settle = this.pending.get(responseSchema.safeParse(message).data?.id ?? 0);
      if (settle === undefined) socket?.destroy();
      else settle(socket ?? new Error('nothing is listening on its port'));
    });
    helper.on('error', (error) => {
      errorText = error.message;
    });
    helper.once('close', () => {
      this.helper = undefined;
      const error = new Error(
        `its container could not be entered (${errorText.trim().split('\n')[0] || 'no reason given'})`,
      );
      for (const settle of this.pending.values()) settle(error);
    });
  }
}
