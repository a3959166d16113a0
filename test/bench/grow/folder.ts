/**
 * Generates a node data folder with large histories or many accounts, using the node's core in this process. Creating
 * them over HTTP would require running thousands of jobs.
 */
import { Readable } from 'node:stream';
import { PasswordHashingService } from '../../../node/accounts/auth/passwords.js';
import { type NodeCore, openNodeCore } from '../../../node/app/core.js';
import { NODE_OPTION_ENV_VAR_PREFIX, NODE_OPTIONS } from '../../../node/options.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { BlobRef } from '../../../protocol/blobs/blob.js';
import { type Clock, systemClock } from '../../../protocol/runtime/clock.js';
import { loadConfig } from '../../../protocol/runtime/config/config.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { initFolder } from '../../../protocol/trust/init-folder.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';

/** A generated user and that user's current history. */
export interface GeneratedUser {
  account: string;
  username: string;
  history: string;
  /** Cookie header value for the user's session. */
  cookie: string;
  /** The ids of the history's datasets, oldest first. */
  datasets: string[];
}

export const BENCH_USER_PASSWORD = 'a password for the bench';
const CHEAP_HASHING = { memoryKiB: 64, iterations: 1, parallelism: 1 };
const CONTENT = 'chr1\t100\t200\tgene\t0\t+\n'.repeat(5);
const OUTPUTS = ['out_file1', 'rejected', 'summary', 'report', 'log'];
const JOBS_PER_APPEND = 100;
/**
 * Age of the generated data: too old to match a page's poll for the last minute's changes, but within the session
 * lifetime.
 */
const AGE_MS = 3_600_000;
const earlier: Clock = { ...systemClock, now: () => systemClock.now() - AGE_MS };
/** Number of accounts written concurrently, so that they share commits. */
const ACCOUNTS_AT_ONCE = 64;

/** Creates a node data folder at `path` and calls `fill` to populate it. */
export async function generateDataFolder<T>(
  path: string,
  fill: (maker: AccountGenerator) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  await initFolder('node', path, { name: 'galaxy-node.yml', text: '' }, new Date(earlier.now()));
  return extendDataFolder(path, fill, signal);
}

/** Calls `fill` to add to the data folder of a stopped node. */
export async function extendDataFolder<T>(
  path: string,
  fill: (maker: AccountGenerator) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const flags = { dataFolder: path };
  const options = loadConfig(NODE_OPTIONS, { environment: {}, environmentPrefix: NODE_OPTION_ENV_VAR_PREFIX, flags });
  const runtime = { clock: earlier, random: systemRandom, logger: silentLogger };
  const core = await openNodeCore(options, DataFolder.open(path, 'node'), runtime);
  try {
    const content = await core.blobs.put(Readable.from([Buffer.from(CONTENT)]));
    return await fill(
      new AccountGenerator(
        core,
        content,
        await new PasswordHashingService(CHEAP_HASHING).hash(BENCH_USER_PASSWORD),
        signal,
      ),
    );
  } finally {
    await core.lifecycle.stop();
  }
}

export class AccountGenerator {
  private users = 0;

  constructor(
    readonly core: NodeCore,
    /** The blob that every generated dataset uses as its content. */
    readonly content: BlobRef,
    private readonly passwordHash: string,
    readonly signal: AbortSignal | undefined,
  ) {}

  /** Creates a user (`user1`, `user2`, …) with a history of `items` datasets, five per finished job. */
  async user(items: number): Promise<GeneratedUser> {
    const { accounts, localDirectory, log, ids } = this.core;
    const username = `user${++this.users}`;
    const account = ids.next();
    const names = { email: `${username}@example.org`, username, passwordHash: this.passwordHash };
    await localDirectory.claim({ account, ...names });
    const createdAt = earlier.now();
    const history = ids.next();
    const cookie = `galaxysession=${accounts.sessions.issue(account).token}`;
    const owner: GeneratedUser = { account, username, history, cookie, datasets: [] };
    let drafts: DraftLogEntry[] = [
      { type: 'account.created', payload: { id: account, ...names, createdAt } },
      { type: 'history.created', payload: { id: history, name: `${items} items`, createdAt } },
      { type: 'account.updated', payload: { id: account, currentHistory: history } },
    ];
    do {
      this.signal?.throwIfAborted();
      for (let job = 0; job < JOBS_PER_APPEND && owner.datasets.length < items; job++) {
        drafts.push(...this.createFinishedJob(owner, OUTPUTS.slice(0, items - owner.datasets.length)));
      }
      const some = drafts;
      drafts = [];
      await log.append(account, () => some);
    } while (owner.datasets.length < items);
    return owner;
  }

  /** Creates `count` users, each with a history of `items` datasets. */
  async crowd(count: number, items: number): Promise<GeneratedUser[]> {
    const owners: GeneratedUser[] = [];
    let begun = 0;
    const work = async () => {
      while (begun < count) {
        const index = begun++;
        owners[index] = await this.user(items);
      }
    };
    const results = await Promise.allSettled(Array.from({ length: ACCOUNTS_AT_ONCE }, work));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    return owners;
  }

  apiKey({ account }: GeneratedUser): Promise<string> {
    return this.core.accounts.keys.create(account);
  }

  /** The entries of one job from its submission to its outcome. Its datasets are added to `datasets`. */
  createFinishedJob(
    { history, datasets }: GeneratedUser,
    names: readonly string[],
    { firstHid = datasets.length + 1, contents = [] as BlobRef[], visible = true, hasFailed = false } = {},
  ): DraftLogEntry[] {
    const id = this.core.ids.next();
    const at = earlier.now();
    const input = datasets.at(-1);
    const inputs: JsonObject = input === undefined ? {} : { input: [{ kind: 'dataset', id: input }] };
    const params = { input: { src: 'hda', id: input ?? null }, lineNum: 5 };
    const outputs = Object.fromEntries(names.map((name) => [name, deriveEntityId(id, name)]));
    const created = Object.entries(outputs).map(([output, dataset], index): DraftLogEntry => {
      const hid = firstHid + index;
      datasets.push(dataset);
      const names = { name: `Select first on data ${hid - 1}`, extension: 'tabular', uuid: `${id}-${output}` };
      return {
        type: 'dataset.created',
        payload: { id: dataset, history, hid, createdAt: at, job: id, output, ...names, ...(!visible && { visible }) },
      };
    });
    const state = hasFailed ? 'error' : 'ok';
    const content = ({ blob, size } = this.content) => ({
      ...{ state, extension: 'tabular', files: [{ role: 'primary', path: '', blob, size }], size },
      ...{ peek: CONTENT, blurb: '5 lines', info: '' },
      metadata: { data_lines: 5, columns: 6, column_types: ['str', 'int', 'int', 'str', 'int', 'str'] },
    });
    const tool = { tool: 'Show beginning1', toolVersion: '1.0.2' };
    const run = { id, attempt: 1, executor: this.core.key.peerId, startedAt: at };
    const outcome = {
      ...{
        epoch: 0,
        state,
        exitCode: Number(hasFailed),
        endedAt: at,
        commandLine: 'head -n 5 input',
        stdout: '',
        stderr: '',
      },
      outputs: Object.fromEntries(names.map((name, index) => [name, content(contents[index])])),
    };
    return [
      { type: 'job.submitted', payload: { id, ...tool, history, params, inputs, outputs, createdAt: at } },
      ...created,
      { type: 'job.started', payload: run },
      { type: 'job.outcome', payload: { ...run, ...outcome } },
    ];
  }
}
