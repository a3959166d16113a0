/**
 * Makes asynchronous file operations run synchronously during a simulation, because the thread pool's order is not
 * reproducible. The files are real (in /dev/shm if it exists) and have simulated timestamps.
 */
import fs, { type PathLike } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

type Call = (...args: never[]) => unknown;
type Functions = Record<string, Call>;

/** `fs` functions that are left alone because they do not use a plain error-first callback. */
const UNPATCHED = new Set(['exists', 'watch', 'opendir']);

export function installSynchronousFileIo(): () => void {
  const functions = fs as unknown as Functions;
  const promises = fs.promises as unknown as Functions;
  const before = { functions: { ...functions }, promises: { ...promises } };
  for (const name of Object.keys(functions)) {
    const sync = functions[`${name}Sync`] as ((...args: unknown[]) => unknown) | undefined;
    if (typeof sync !== 'function' || UNPATCHED.has(name)) continue;
    const now = (...args: unknown[]) => (functions[`${name}Sync`] as (...args: unknown[]) => unknown)(...args);
    const called = (...args: unknown[]) => {
      const answer = args.pop() as (...answer: unknown[]) => void;
      try {
        const result = now(...args);
        process.nextTick(answer, null, result, args[1]);
      } catch (error) {
        process.nextTick(answer, error);
      }
    };
    functions[name] = Object.assign(called, functions[name]) as Call;
    if (typeof promises[name] === 'function' && name !== 'open') {
      promises[name] = (async (...args: unknown[]) => {
        const [path, ...more] = args;
        return now(path instanceof Handle ? path.fd : path, ...more);
      }) as Call;
    }
  }
  // Report constant free space, so that the real disk's usage cannot affect the simulation.
  const diskStats = {
    type: 0,
    bsize: 4096,
    blocks: 2 ** 30,
    bfree: 2 ** 29,
    bavail: 2 ** 29,
    files: 2 ** 30,
    ffree: 2 ** 29,
  };
  functions.statfsSync = () => diskStats;
  promises.statfs = async () => diskStats;
  // The project only iterates over a folder.
  promises.opendir = async (path: PathLike) => fs.readdirSync(path, { withFileTypes: true });
  const writeWhole = promises.writeFile as (...args: unknown[]) => unknown;
  promises.writeFile = async (path: unknown, data: AsyncIterable<Uint8Array>, options: unknown) =>
    writeWhole(path, data[Symbol.asyncIterator] === undefined ? data : await concatenate(data), options);
  promises.open = (async (path: PathLike, flags?: string | number, mode?: number) =>
    new Handle(fs.openSync(path, flags ?? 'r', mode))) as unknown as Call;
  syncBuiltinESMExports();
  return () => {
    for (const [now, then] of [
      [functions, before.functions],
      [promises, before.promises],
    ] as const) {
      for (const [name, call] of Object.entries(then)) if (now[name] !== call) now[name] = call;
    }
    syncBuiltinESMExports();
  };
}

async function concatenate(stream: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of stream) chunks.push(Buffer.from(chunk));
  return Buffer.concat(chunks);
}

/** A synchronous implementation of the `FileHandle` methods that the project uses. */
class Handle {
  private written = false;

  constructor(public fd: number) {}

  async read(
    target: Uint8Array | { buffer: Uint8Array; offset?: number; length?: number; position?: number },
    ...rest: number[]
  ) {
    const [buffer, offset = 0, length = buffer.byteLength - offset, position = null] =
      target instanceof Uint8Array ? [target, ...rest] : [target.buffer, target.offset, target.length, target.position];
    return { bytesRead: fs.readSync(this.fd, buffer, offset, length, position), buffer };
  }

  async write(buffer: Uint8Array | string, ...rest: number[]) {
    this.written = true;
    const bytes = typeof buffer === 'string' ? Buffer.from(buffer) : buffer;
    const [offset = 0, length = bytes.byteLength - offset, position = null] = rest;
    return { bytesWritten: fs.writeSync(this.fd, bytes, offset, length, position), buffer };
  }

  async writev(buffers: readonly Uint8Array[], position?: number) {
    this.written = true;
    return { bytesWritten: fs.writevSync(this.fd, buffers, position), buffers };
  }

  async readFile(options?: BufferEncoding) {
    return fs.readFileSync(this.fd, { encoding: options });
  }

  async writeFile(data: string | Uint8Array) {
    this.written = true;
    fs.writeFileSync(this.fd, data);
  }

  async appendFile(data: string | Uint8Array) {
    return this.writeFile(data);
  }

  async stat(options?: fs.StatOptions) {
    return fs.fstatSync(this.fd, options);
  }

  /** Does nothing itself, but test/support/forgetful-disk.ts intercepts the call to track synced files. */
  async sync() {}

  async datasync() {}

  async chmod(mode: number) {
    fs.fchmodSync(this.fd, mode);
  }

  async truncate(length?: number) {
    this.written = true;
    fs.ftruncateSync(this.fd, length);
  }

  createReadStream(options: object = {}) {
    return fs.createReadStream('', { ...options, fd: this.fd });
  }

  createWriteStream(options: object = {}) {
    this.written = true;
    return fs.createWriteStream('', { ...options, fd: this.fd });
  }

  async close() {
    if (this.fd < 0) return;
    if (this.written) fs.futimesSync(this.fd, Date.now() / 1000, Date.now() / 1000);
    fs.closeSync(this.fd);
    this.fd = -1;
  }

  async [Symbol.asyncDispose]() {
    await this.close();
  }
}
