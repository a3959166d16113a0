/**
 * Encrypts and decrypts in the age format (https://age-encryption.org/v1). Small content goes through age's library.
 * Large content goes through the `age` program if it is installed, which is many times faster but takes time to start.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { buffer, text } from 'node:stream/consumers';
import { armor, Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from 'age-encryption';
import { BLOB_CHUNK_BYTES } from '../../wire/limits.js';
import { type BackupDeps, BackupSourceFileReadError, readFileInPieces } from './copying.js';
import { backupErrors } from './errors.js';
import { readProgramOutput } from './program-output.js';

/** A private key, which age calls an identity, with its public key. */
export interface AgeKeyPair {
  identity: string;
  recipient: string;
}

const KILL = { killSignal: 'SIGKILL' } as const;
const TRIAL_MS_MAX = 30_000;
/** The deadline only catches a hung program: it allows an hour, and 100 kB a second. */
const getDeadlineMs = (bytes: number) => Math.min(2 ** 31 - 1, 3_600_000 + Math.ceil(bytes / 100));

/** Returns the least size of an age file: a header for one X25519 key, a nonce, and a tag for each 64 KiB. */
export function getEncryptedSize(size: number): number {
  return 168 + 16 + size + 16 * Math.max(1, Math.ceil(size / 65_536));
}

/**
 * Extracts the keys from a file that `age-keygen` wrote, or that was typed from a printout of one.
 * @throws `backup/bad-identity`
 */
export async function extractAgeKeys(content: string): Promise<AgeKeyPair[]> {
  const identities = [...content.toUpperCase().matchAll(/^[ \t]*(AGE-SECRET-KEY-1\w+)/gm)].map(([, key = '']) => key);
  const toPair = async (identity: string) => ({ identity, recipient: await identityToRecipient(identity) });
  // The library's error is dropped, because it quotes the key.
  const pairs = await Promise.all(identities.map(toPair)).catch(() => []);
  if (pairs.length === 0) throw backupErrors('bad-identity', { reason: 'it has no valid line AGE-SECRET-KEY-1…' });
  return pairs;
}

export async function encryptBytes(recipient: string, bytes: Uint8Array): Promise<Buffer> {
  return Buffer.from(await createEncrypter(recipient).encrypt(bytes));
}

/** Encrypts to age's text form, which can be pasted into a terminal. */
export async function encryptToArmor(recipient: string, message: string): Promise<string> {
  return armor.encode(await encryptBytes(recipient, Buffer.from(message)));
}

/** Returns undefined if the content is damaged or for another key. */
export function decryptBytes(identity: string, bytes: Uint8Array): Promise<Buffer | undefined> {
  return createDecrypter(identity)
    .decrypt(bytes)
    .then(
      (plain) => Buffer.from(plain),
      () => undefined,
    );
}

/** Whether `age` is on the PATH, and the library can decrypt its output. A backup cannot check that afterwards. */
export async function isAgeProgramUsable(): Promise<boolean> {
  const identity = await generateX25519Identity();
  const child = spawn('age', ['-r', await identityToRecipient(identity)], { timeout: TRIAL_MS_MAX, ...KILL });
  const ended = waitForExit(child);
  child.stdin.end('trial');
  const output = await buffer(child.stdout).catch(() => Buffer.alloc(0));
  return (await ended) === undefined && (await decryptBytes(identity, output))?.toString() === 'trial';
}

/** Encrypts and decrypts files of any size in constant memory. A yielded part is valid until the next is requested. */
export class AgeFiles {
  private trial: Promise<boolean> | undefined;

  constructor(private readonly deps: Pick<BackupDeps, 'signal'>) {}

  /** Yields the encrypted form of about `size` bytes. Each part of `content` is used up before the next is requested. */
  async *encrypt(recipient: string, content: AsyncIterable<Uint8Array>, size: number): AsyncGenerator<Uint8Array> {
    if (!(await this.hasProgram())) return yield* await createEncrypter(recipient).encrypt(toWebStream(content));
    const child = spawn('age', ['-r', recipient], this.limits(size));
    const ended = waitForExit(child);
    const bytes = { sent: 0, received: 0 };
    const feed = async () => {
      for await (const part of content) {
        bytes.sent += part.length;
        if (await new Promise((resolve) => child.stdin.write(part, resolve))) return;
      }
    };
    const fed = feed().finally(() => child.stdin.end());
    const settled = Promise.allSettled([fed, ended]);
    try {
      for await (const part of readProgramOutput(child.stdout)) {
        bytes.received += part.length;
        yield part;
      }
      await fed;
      const reason = await ended;
      this.deps.signal.throwIfAborted();
      if (reason !== undefined) throw createProgramError(reason);
      if (bytes.received < getEncryptedSize(bytes.sent)) throw createProgramError('its output is too short');
    } finally {
      child.kill('SIGKILL');
      await settled;
    }
  }

  /**
   * Yields a file's decrypted content, of about `size` bytes.
   * @throws `BackupSourceFileReadError`, also if the file cannot be decrypted
   */
  async *decrypt(identity: string, file: string, size: number): AsyncGenerator<Uint8Array> {
    let done = 0;
    if (size > BLOB_CHUNK_BYTES && (await this.hasProgram())) {
      const child = spawn('age', ['-d', '-i', '-', file], this.limits(size));
      const ended = waitForExit(child);
      child.stdin.end(`${identity}\n`);
      try {
        for await (const part of readProgramOutput(child.stdout)) {
          done += part.length;
          yield part;
        }
        if ((await ended) === undefined) return;
      } finally {
        child.kill('SIGKILL');
      }
    }
    // The library also takes over when the program fails, whose exit code does not show whether the file is damaged.
    const stored = readFileInPieces(file, BLOB_CHUNK_BYTES);
    try {
      for await (const part of await createDecrypter(identity).decrypt(toWebStream(stored))) {
        this.deps.signal.throwIfAborted();
        if (done < part.length) yield part.subarray(done);
        done = Math.max(0, done - part.length);
      }
    } catch (cause) {
      if (cause instanceof BackupSourceFileReadError || this.deps.signal.aborted) throw cause;
      throw new BackupSourceFileReadError(
        file,
        Object.assign(new Error('it cannot be decrypted'), { code: 'EBADMSG' }),
      );
    } finally {
      await stored.return();
    }
  }

  private hasProgram(): Promise<boolean> {
    this.trial ??= isAgeProgramUsable();
    return this.trial;
  }

  private limits(size: number) {
    return { signal: this.deps.signal, timeout: getDeadlineMs(size), ...KILL };
  }
}

/** Resolves to the reason if the program has failed. */
async function waitForExit(child: ChildProcess): Promise<string | undefined> {
  // A write to a program that has failed fails too, and the program's message says why.
  child.stdin?.on('error', () => {});
  const message = child.stderr && text(child.stderr).catch(() => '');
  const end = await new Promise((resolve) => child.on('error', resolve).on('close', (code, by) => resolve(code ?? by)));
  return end === 0 ? undefined : (await message)?.split('\n')[0] || `it ended with ${String(end)}`;
}

/** The error has the code EIO, so that it is reported like any other failure to write to the target. */
function createProgramError(reason: string): Error {
  return Object.assign(new Error(`the program age failed: ${reason}`), { code: 'EIO' });
}

/** Copies each part, because a stream reads ahead and the source may reuse its buffer. */
function toWebStream(content: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const parts = content[Symbol.asyncIterator]();
  return new ReadableStream({
    pull: async (controller) => {
      const next = await parts.next();
      if (next.done) controller.close();
      else controller.enqueue(new Uint8Array(next.value));
    },
    cancel: async () => void (await parts.return?.()),
  });
}

function createEncrypter(recipient: string): Encrypter {
  const encrypter = new Encrypter();
  encrypter.addRecipient(recipient);
  return encrypter;
}

function createDecrypter(identity: string): Decrypter {
  const decrypter = new Decrypter();
  decrypter.addIdentity(identity);
  return decrypter;
}
