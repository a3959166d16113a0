/**
 * An rclone process that stays logged in to one source, and takes requests through its remote control interface
 * (https://rclone.org/rc/). It listens on loopback, behind a password that only this process has.
 */
import { hash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import { join, posix } from 'node:path';
import { pipeline } from 'node:stream/promises';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { waitAtMost } from '../../../../protocol/runtime/waiting/deadline.js';
import { type RcloneExit, type RcloneProcess, startRclone } from './rclone-process.js';

/** rclone's name for the source's root. A download's URL could not hold every root itself. */
export const ROOT_REMOTE = 'root:';
const RESPONSE_BYTES_MAX = 32 * 2 ** 20;
const PASSWORD_FILE = 'htpasswd';
const LAST_MESSAGES_MS = 500;
const NOT_FOUND = /(?:(?:directory|object) not found|is a file not a directory|is not a regular file)$/;
/** `rclone rcd` would outlive a killed node. This command waits for the end of its input, which the node holds open. */
const ARGUMENTS = [
  ...['md5sum', '-', '--rc', '--rc-addr=127.0.0.1:0', '--rc-serve', '--ignore-existing', '--max-stats-groups=16'],
  ...['--rc-job-expire-duration=1s', '--rc-job-expire-interval=1s', `--rc-htpasswd=${PASSWORD_FILE}`],
  // The default would end a transfer after an hour.
  ...['--rc-server-read-timeout=9999h', '--rc-server-write-timeout=9999h'],
];

/** A failed request, in the form of a failed command. It may contain secrets, so it must not leave this folder. */
export class RcloneRequestError extends Error {
  constructor(readonly exit: RcloneExit) {
    super('a request to rclone failed');
  }
}

export class RcloneResponseTooLongError extends Error {}

export class RcloneSession {
  isClosed = false;
  readonly ended: Promise<void>;
  private readonly child: RcloneProcess;
  private readonly password = randomUUID();
  private readonly agent = new Agent({ keepAlive: true });
  /** Undefined if rclone has ended without listening. */
  private readonly port: Promise<number | undefined>;

  constructor(
    private readonly clock: Clock,
    options: { program: string; flags: string[]; cwd: string; env: Record<string, string>; root: string },
  ) {
    const env = {
      ...options.env,
      ...{ RCLONE_CONFIG_ROOT_TYPE: 'alias', RCLONE_CONFIG_ROOT_REMOTE: options.root, RCLONE_INPLACE: 'true' },
    };
    let setPort: (port: number | undefined) => void = () => {};
    this.port = new Promise((resolve) => {
      setPort = resolve;
    });
    const onMessage = (message: string) => {
      const port = /Serving remote control on \D*127\.0\.0\.1:(\d+)/.exec(message)?.[1];
      if (port !== undefined) setPort(Number(port));
    };
    const { program, flags, cwd } = options;
    // With `--rc-pass`, rclone computes a slow hash for each request, which a random password does not need.
    writeFileSync(join(cwd, PASSWORD_FILE), `galaxy:{SHA}${hash('sha1', this.password, 'base64')}\n`, { mode: 0o600 });
    this.child = startRclone(program, [...ARGUMENTS, ...flags], { cwd, env, stdin: 'pipe', onMessage });
    this.child.stdout.resume();
    this.ended = this.child.ended.then(() => {
      this.agent.destroy();
      this.isClosed = true;
      setPort(undefined);
    });
  }

  /** Runs one of rclone's `operations/`, with paths that start at the source's root. */
  async call(operation: string, parameters: object): Promise<unknown> {
    const outgoing = await this.begin('POST', `/operations/${operation}`, { 'content-type': 'application/json' });
    return this.readResult(await this.receive(outgoing.end(JSON.stringify({ fs: ROOT_REMOTE, ...parameters }))));
  }

  /** Yields a file from `offset` on. Returns false if rclone cannot open it, because it then gives no cause. */
  async *download(path: string, offset: number): AsyncGenerator<Buffer, boolean> {
    const url = `/[${ROOT_REMOTE}]/${path}`.split('/').map(encodeURIComponent).join('/');
    const outgoing = await this.begin('GET', url, offset > 0 ? { range: `bytes=${offset}-` } : {});
    const response = await this.receive(outgoing.end());
    const isOpen = response.statusCode === (offset > 0 ? 206 : 200);
    if (isOpen) yield* this.readBody(response);
    // rclone 1.60 announces the file's length for its error too, which would look like a broken connection.
    else response.destroy();
    return isOpen;
  }

  /**
   * Stores a file whose name needs no quoting. If it has at most `bufferedBytes`, rclone tells the server its size.
   * @throws The errors of `content`
   */
  async upload(path: string, content: AsyncIterable<Uint8Array>, bufferedBytes: number): Promise<void> {
    const { dir: remote, base: name } = posix.parse(path);
    const config = JSON.stringify({ StreamingUploadCutoff: bufferedBytes + 1 });
    const query = new URLSearchParams({ fs: ROOT_REMOTE, remote, _config: config });
    const boundary = randomUUID();
    const headers = { 'content-type': `multipart/form-data; boundary=${boundary}` };
    const outgoing = await this.begin('POST', `/operations/uploadfile?${query}`, headers);
    let contentFailure: { error: unknown } | undefined;
    const close = () => this.close();
    async function* toForm() {
      yield `--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="${name}"\r\n\r\n`;
      try {
        for await (const chunk of content) yield chunk;
      } catch (error) {
        // rclone may take a broken request for the end of the file, so it must be dead by then.
        contentFailure = { error };
        close();
        throw error;
      }
      yield `\r\n--${boundary}--\r\n`;
    }
    // If rclone stops reading, its response or its messages say why.
    pipeline(toForm, outgoing).catch(() => {});
    try {
      await this.readResult(await this.receive(outgoing));
    } catch (error) {
      throw contentFailure ? contentFailure.error : error;
    }
  }

  /** Ends the process, which fails the requests in progress. */
  close(): void {
    this.isClosed = true;
    this.child.kill();
  }

  private async begin(method: string, path: string, headers: Record<string, string>): Promise<ClientRequest> {
    const port = await this.port;
    if (port === undefined || this.isClosed) throw new RcloneRequestError(await this.child.ended);
    this.child.forgetMessages();
    const { agent, password } = this;
    const auth = `galaxy:${password}`;
    return request({ host: '127.0.0.1', port, method, path, headers, agent, auth }).on('error', () => {});
  }

  private async receive(outgoing: ClientRequest): Promise<IncomingMessage> {
    const [response] = await once(outgoing, 'response').catch(() => this.failAfterBreak());
    return response;
  }

  private async *readBody(response: IncomingMessage): AsyncGenerator<Buffer> {
    try {
      for await (const chunk of response) yield chunk;
    } catch {
      await this.failAfterBreak();
    }
  }

  private async readResult(response: IncomingMessage): Promise<unknown> {
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of this.readBody(response)) {
      bytes += chunk.length;
      if (bytes > RESPONSE_BYTES_MAX) throw new RcloneResponseTooLongError();
      chunks.push(chunk);
    }
    const text = Buffer.concat(chunks).toString();
    const result = (text.startsWith('{') ? JSON.parse(text) : { error: text }) as { error?: unknown };
    if (response.statusCode === 200) return result;
    const message = String(result.error);
    throw new RcloneRequestError({ code: NOT_FOUND.test(message) ? 3 : 1, messages: [message] });
  }

  /** The cause of a broken request is only in rclone's messages, which are complete once it has ended. */
  private async failAfterBreak(): Promise<never> {
    this.child.stdin?.end();
    await waitAtMost(this.clock, LAST_MESSAGES_MS, this.child.ended);
    this.close();
    const { code, messages } = await this.child.ended;
    throw new RcloneRequestError({ code, messages: code === null ? messages : [...messages, 'connection lost'] });
  }
}
