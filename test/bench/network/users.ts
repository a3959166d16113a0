/** Users who keep uploading and reading through the network's address, and a check that their data is still there. */
import { createHash } from 'node:crypto';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { BENCH_STEP_TIMEOUT_MS } from '../small-network.js';
import { pollUntilTrue } from '../transfer/programs.js';
import type { LargeNetwork } from './large-network.js';

const PASSWORD = 'a password for the bench';
const READ_EVERY_MS = 10_000;
const READS_PER_UPLOAD = 12;
const RETRY_MS = 1000;

export interface UserUpload {
  id: string;
  sha256: string;
  /** Monotonic times. */
  sentAt: number;
  seenOkAt: number | undefined;
}

export class NetworkUser {
  readonly uploads: UserUpload[] = [];
  readonly requests = { sent: 0, failed: 0 };

  private constructor(
    private readonly client: SimulatedUser,
    private readonly history: string,
    private readonly index: number,
  ) {}

  /** Registers users at the nodes in turn, and signs them in at the network's address. */
  static async createMany({ demo, ids, signal }: LargeNetwork, count: number): Promise<NetworkUser[]> {
    const users: NetworkUser[] = [];
    for (let index = 0; index < count; index++) {
      signal.throwIfAborted();
      const email = `user${index}@example.org`;
      const home = demo.node(ids[index % ids.length] as string);
      await new SimulatedUser(home.ready.url).signUp(email, `user${index}`, PASSWORD);
      const client = new SimulatedUser(demo.networkUrl);
      await client.signIn(email, PASSWORD);
      users.push(new NetworkUser(client, (await client.currentHistory()).id, index));
    }
    return users;
  }

  untilServed(signal: AbortSignal): Promise<void> {
    const isServed = async () => {
      signal.throwIfAborted();
      return this.attempt(() => this.read());
    };
    return pollUntilTrue(`a response to user ${this.index}`, isServed, BENCH_STEP_TIMEOUT_MS, RETRY_MS);
  }

  /** Reads the history and now and then uploads, until `signal` aborts. `phase`, from 0 to 1, spreads the users out. */
  async work(phase: number, signal: AbortSignal): Promise<void> {
    const pause = (ms: number) => sleep(systemClock, ms, signal).catch(() => {});
    await pause(phase * READ_EVERY_MS);
    for (let turn = this.index; !signal.aborted; turn++) {
      await this.attempt(() => (turn % READS_PER_UPLOAD === 0 ? this.upload() : this.read()));
      await pause(READ_EVERY_MS);
    }
  }

  /** Returns the uploads that cannot be downloaded with the same bytes. */
  async findLost(): Promise<UserUpload[]> {
    const lost: UserUpload[] = [];
    for (const upload of this.uploads) {
      await this.client.waitForDataset(upload.id, BENCH_STEP_TIMEOUT_MS).catch(() => {});
      const download = await this.client.download(upload.id).catch(() => undefined);
      if (download?.sha256 !== upload.sha256) lost.push(upload);
    }
    return lost;
  }

  private async attempt(request: () => Promise<void>): Promise<boolean> {
    this.requests.sent += 1;
    try {
      await request();
      return true;
    } catch {
      this.requests.failed += 1;
      return false;
    }
  }

  private async read(): Promise<void> {
    const items = await this.client.contents(this.history);
    const ready = new Set(items.filter(({ state }) => state === 'ok').map(({ id }) => id));
    for (const upload of this.uploads) if (ready.has(upload.id)) upload.seenOkAt ??= systemClock.monotonic();
  }

  private async upload(): Promise<void> {
    const sentAt = systemClock.monotonic();
    const text = `user ${this.index} at ${sentAt}\n`.repeat(1000);
    const { id } = await this.client.paste(this.history, text, { ext: 'txt' });
    this.uploads.push({ id, sha256: createHash('sha256').update(text).digest('hex'), sentAt, seenOkAt: undefined });
  }
}
