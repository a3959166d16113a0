/** A user at the network's address who never repeats a request, and remembers each failure and each result. */
import { createHash, randomBytes } from 'node:crypto';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { pause } from '../../bin/demo/waits.js';
import { PROCESS_HANG_MS } from './deadlines.js';
import { getTestPassword, signUpTestUser } from './stand-alone.js';
import { createDatasetFromUpload, tusCreate, tusSend } from './tus.js';

const PAUSE_MS = 400;
const CHUNK_BYTES = 100_000;
const OPEN_STATES = new Set(['new', 'upload', 'queued', 'running', 'setting_metadata']);

const hash = (content: string | Buffer) => createHash('sha256').update(content).digest('hex');

export class SteadyUser {
  readonly failures: string[] = [];
  requestCount = 0;
  roundCount = 0;
  /** The SHA-256 that each acknowledged dataset must have. */
  private readonly expected = new Map<string, string>();
  private isWorking = true;
  private readonly working: Promise<void>;

  private constructor(
    private readonly name: string,
    private readonly client: SimulatedUser,
    private readonly history: string,
  ) {
    this.working = this.work();
  }

  /** Registers at a node, and starts to work at the network's address with an API key or a session. */
  static async start(name: string, via: 'key' | 'session', nodeUrl: string, networkUrl: string): Promise<SteadyUser> {
    const { visitor, history } = await signUpTestUser(nodeUrl, name);
    const client = new SimulatedUser(networkUrl);
    if (via === 'session') await client.signIn(`${name}@example.org`, getTestPassword(name));
    else {
      const path = `/api/users/${(await visitor.whoAmI()).id}/api_key`;
      client.apiKey = await visitor.api<string>(path, { method: 'POST', headers: { origin: visitor.base } });
    }
    return new SteadyUser(name, client, history);
  }

  async stop(): Promise<void> {
    this.isWorking = false;
    await this.working;
  }

  /** Returns the acknowledged datasets that have failed or have other bytes. */
  async listWrongDatasets(): Promise<string[]> {
    const wrong: string[] = [];
    for (const [id, sha256] of this.expected) {
      const { state } = await this.client.waitForDataset(id, PROCESS_HANG_MS);
      if (state !== 'ok' || (await this.client.download(id)).sha256 !== sha256)
        wrong.push(`${this.name}: ${id} ${state}`);
    }
    return wrong;
  }

  private async work(): Promise<void> {
    for (; this.isWorking; this.roundCount++) {
      await this.playRound().catch((error) => this.failures.push(`${new Date().toISOString()} ${this.name}: ${error}`));
    }
  }

  /** Uploads, renames, runs a tool, and downloads its output. The uploads are pasted and resumable in turn. */
  private async playRound(): Promise<void> {
    const { client, history } = this;
    const text = `${randomBytes(CHUNK_BYTES).toString('hex')}\n`;
    const upload =
      this.roundCount % 2 === 0
        ? (await this.send(() => client.paste(history, text, { ext: 'txt' }))).id
        : await this.uploadInChunks(Buffer.from(text));
    this.expected.set(upload, hash(text));
    await this.send(() => client.rename(history, `round ${this.roundCount}`));
    const { outputs } = await this.send(() => client.runTool(history, 'cat1', { input1: { src: 'hda', id: upload } }));
    const output = outputs[0]?.id as string;
    this.expected.set(output, hash(text));
    for (let state = 'new'; OPEN_STATES.has(state);) {
      if (!this.isWorking) return;
      const items = await this.send(() => client.contents(history));
      state = items.find(({ id }) => id === output)?.state ?? 'absent';
    }
    const { sha256 } = await this.send(() => client.download(output));
    if (sha256 !== hash(text)) throw new Error(`${output} has other bytes than its input`);
  }

  private async uploadInChunks(content: Buffer): Promise<string> {
    const { client, history } = this;
    const upload = await this.send(() => tusCreate(client, content.length));
    for (let offset = 0; offset < content.length; offset += CHUNK_BYTES) {
      const chunk = content.subarray(offset, offset + CHUNK_BYTES);
      const { status, body } = await this.send(() => tusSend(client, upload, offset, chunk));
      if (status !== 204) throw new Error(`a chunk of ${upload} got ${status}: ${body}`);
    }
    return this.send(() => createDatasetFromUpload(client, history, upload));
  }

  private async send<T>(request: () => Promise<T>): Promise<T> {
    await pause(PAUSE_MS);
    this.requestCount++;
    return request();
  }
}
