import { once } from 'node:events';
import { chmodSync, copyFileSync, existsSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createConnection, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import {
  type ControlCommandHandler,
  ControlSocketServer,
  sendControlCommand,
} from '../../../../protocol/runtime/control.js';
import { DataFolder } from '../../../../protocol/runtime/data-folder.js';
import { defineErrors } from '../../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { scratchFolder } from '../../../support/processes.js';

const testErrors = defineErrors('control-test', {
  refused: { kind: 'conflict', say: 'Not now: {why}.', mend: 'Later.' },
});
const scratch = scratchFolder();
const running: ControlSocketServer[] = [];
const fakes: Server[] = [];
const cleanups: (() => void)[] = [];
let count = 0;

afterEach(async () => {
  for (const server of running.splice(0)) await server.stop();
  for (const fake of fakes.splice(0)) fake.close();
  for (const one of cleanups.splice(0)) one();
});
afterAll(() => scratch.remove());

function makeFolder(path = join(scratch.path, `c${count++}`)): DataFolder {
  const identity = { kind: 'node' as const, peerId: 'peer', storeId: 'ab'.repeat(16), createdAt: 'now' };
  const folder = DataFolder.create(path, identity);
  folder.lock('now');
  return folder;
}

async function serve(handlers: Record<string, ControlCommandHandler>, folder = makeFolder()) {
  const server = new ControlSocketServer({ folder, log: silentLogger }, handlers);
  running.push(server);
  await server.start();
  const path = DataFolder.running(folder.path)?.control as string;
  return { server, folder, path };
}

/** Writes raw data to the control socket and returns the whole response. */
async function sendRaw(path: string, ...texts: (string | Buffer)[]): Promise<string> {
  const socket = createConnection(path);
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  socket.on('error', () => {});
  await once(socket, 'connect');
  for (const text of texts) {
    socket.write(text);
    await new Promise((resolve) => setImmediate(resolve));
  }
  await once(socket, 'close');
  return Buffer.concat(chunks).toString('utf8');
}

describe('the control socket', () => {
  it('carries a command, its progress and its result, and only its owner may open it', async () => {
    const { folder, path } = await serve({
      greet: async (args, progress) => {
        progress({ step: 1 });
        progress({ step: 2 });
        return { hello: args.name };
      },
    });
    const steps: unknown[] = [];
    const result = await sendControlCommand(folder.path, 'greet', { name: 'Åsa\n"quoted"' }, (step) =>
      steps.push(step),
    );
    expect(result).toEqual({ hello: 'Åsa\n"quoted"' });
    expect(steps).toEqual([{ step: 1 }, { step: 2 }]);
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  it('is not reachable through a copy of the data folder, and the error says that it is a copy', async () => {
    const received: string[] = [];
    const { folder } = await serve({ stop: async () => void received.push('stop') });
    const copy = join(scratch.path, `copy${count++}`);
    mkdirSync(copy);
    for (const name of ['folder.json', 'process.lock']) copyFileSync(join(folder.path, name), join(copy, name));
    const refused = sendControlCommand(copy, 'stop', {});
    await expect(refused).rejects.toMatchObject({ code: 'control/not-running' });
    await expect(refused).rejects.toThrow(
      `No process is running on ${copy}, which is a copy of the folder that process ${process.pid} is using.`,
    );
    expect(received).toEqual([]);
  });

  it('returns an undefined result as null', async () => {
    const { folder } = await serve({ quiet: async () => undefined });
    expect(await sendControlCommand(folder.path, 'quiet', {})).toBeNull();
  });

  it('reports domain errors with their code and data, and unexpected errors as internal', async () => {
    const { folder } = await serve({
      refuse: () => Promise.reject(testErrors('refused', { why: 'busy' })),
      break: () => Promise.reject(new Error('a fault')),
    });
    await expect(sendControlCommand(folder.path, 'refuse', {})).rejects.toMatchObject({
      code: 'control-test/refused',
      message: 'Not now: busy.',
      mend: 'Later.',
    });
    await expect(sendControlCommand(folder.path, 'break', {})).rejects.toMatchObject({ code: 'control/internal' });
    await expect(sendControlCommand(folder.path, 'toString', {})).rejects.toMatchObject({
      code: 'control/unknown-command',
    });
  });

  it('responds to invalid JSON or an invalid request with one clear error', async () => {
    const { path } = await serve({});
    expect(await sendRaw(path, 'no json\n')).toContain('"control/malformed"');
    expect(await sendRaw(path, '{"command": 7}\n')).toContain('"control/malformed"');
    expect(await sendRaw(path, '\n')).toContain('"control/malformed"');
  });

  it('rejects an oversized request and names the limit', async () => {
    const { path } = await serve({ greet: async () => 'never' });
    expect(await sendRaw(path, 'x'.repeat(70_000))).toContain('more than 65536 bytes');
  });

  it('reads a request that is split in the middle of a multi-byte character', async () => {
    const { path } = await serve({ greet: async ({ name }) => name });
    const bytes = Buffer.from('{"command":"greet","args":{"name":"Åsa"}}\n{"ignored": true}\n');
    const middle = bytes.indexOf(Buffer.from('Å')) + 1;
    expect(JSON.parse(await sendRaw(path, bytes.subarray(0, middle), bytes.subarray(middle)))).toEqual({
      result: 'Åsa',
    });
  });

  it('aborts a handler when its caller disconnects', async () => {
    let onAborted: () => void = () => {};
    const gone = new Promise<void>((resolve) => {
      onAborted = resolve;
    });
    let begun: () => void = () => {};
    const began = new Promise<void>((resolve) => {
      begun = resolve;
    });
    const { path } = await serve({
      wait: async (_args, _progress, signal) => {
        begun();
        await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
        onAborted();
      },
    });
    const socket = createConnection(path);
    socket.write('{"command":"wait","args":{}}\n');
    await began;
    socket.destroy();
    await gone;
  });

  it('aborts running commands, notifies callers and removes the socket on stop', async () => {
    let ended = false;
    let begun: () => void = () => {};
    const began = new Promise<void>((resolve) => {
      begun = resolve;
    });
    const { server, folder, path } = await serve({
      wait: async (_args, _progress, signal) => {
        begun();
        await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
        await Promise.resolve();
        ended = true;
      },
    });
    const called = sendControlCommand(folder.path, 'wait', {});
    called.catch(() => {});
    await began;
    await server.stop();
    await server.stop();
    expect(ended).toBe(true);
    await expect(called).rejects.toMatchObject({ code: 'control/broken' });
    expect(existsSync(path)).toBe(false);
  });

  it('replaces a stale socket left by a killed process', async () => {
    const folder = makeFolder();
    writeFileSync(folder.file('control.sock'), '');
    await serve({ greet: async () => 'here' }, folder);
    expect(await sendControlCommand(folder.path, 'greet', {})).toBe('here');
  });

  it('falls back to a private temporary folder when the path is too long, and rejects one that is not private', async () => {
    const before = process.env.TMPDIR;
    process.env.TMPDIR = scratch.path;
    cleanups.push(() => {
      if (before === undefined) delete process.env.TMPDIR;
      else process.env.TMPDIR = before;
    });
    const deep = join(scratch.path, 'x'.repeat(110));
    const { folder, path, server } = await serve({ greet: async () => 'far' }, makeFolder(deep));
    expect(path.startsWith(deep)).toBe(false);
    expect(await sendControlCommand(folder.path, 'greet', {})).toBe('far');
    const outside = join(scratch.path, `galaxy-${process.geteuid?.()}`);
    expect(path.startsWith(outside)).toBe(true);
    expect(statSync(outside).mode & 0o777).toBe(0o700);
    await server.stop();
    chmodSync(outside, 0o755);
    const second = new ControlSocketServer({ folder, log: silentLogger }, {});
    await expect(second.start()).rejects.toMatchObject({ code: 'control/cannot-listen' });
  });

  it('reports when it cannot listen', async () => {
    const folder = makeFolder();
    mkdirSync(join(folder.path, 'control.sock'));
    const server = new ControlSocketServer({ folder, log: silentLogger }, {});
    await expect(server.start()).rejects.toMatchObject({ code: 'control/cannot-listen' });
  });
});

describe('a control client', () => {
  it('reports that no process is running', async () => {
    await expect(sendControlCommand(join(scratch.path, 'none'), 'x', {})).rejects.toMatchObject({
      code: 'control/not-running',
    });
    const folder = makeFolder();
    folder.announceControl(folder.file('control.sock'));
    // The process is running, but its socket does not exist.
    await expect(sendControlCommand(folder.path, 'x', {})).rejects.toMatchObject({ code: 'control/not-running' });
  });

  it('fails cleanly on a malformed, missing or endless response', async () => {
    const folder = makeFolder();
    const path = join(scratch.path, `f${count++}`);
    folder.announceControl(path);
    const replies: ((socket: Socket) => void)[] = [
      (socket) => socket.end('not json\n'),
      (socket) => socket.end('{"other": 1}\n'),
      (socket) => socket.end(),
      (socket) => {
        const block = Buffer.alloc(1024 * 1024, 'x');
        const pour = () => {
          while (!socket.destroyed && socket.write(block));
        };
        socket.on('drain', pour);
        pour();
      },
    ];
    const fake = createServer((socket) => {
      socket.on('error', () => {});
      socket.resume();
      replies.shift()?.(socket);
    });
    fakes.push(fake);
    await new Promise<void>((resolve) => fake.listen(path, resolve));
    for (const code of ['control/malformed', 'control/malformed', 'control/broken', 'control/malformed']) {
      await expect(sendControlCommand(folder.path, 'x', {})).rejects.toMatchObject({ code });
    }
    rmSync(path, { force: true });
  });
});
