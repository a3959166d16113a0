/**
 * A simulated user who records every acknowledged change, so that checks can verify that it survives all faults.
 * Requests go to the node that the gateway would choose, or to a node where the user still has a page open.
 */

import { VOLUNTEER_OPT_OUT_PREFERENCE } from '../../node/accounts/volunteer-choice.js';
import { createToolParameterDataLookup } from '../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../node/jobs/submit/tool-run.js';
import type { EmbeddedNodeServices } from '../../node/node.js';
import { getDatasetContent } from '../../protocol/account/records.js';
import { getAccountLogEntryDbKey, parseSegmentKey } from '../../protocol/log/namespaces.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { canReplaceFinalState, getFinalJobState, InvariantViolation } from './checks.js';
import { computeTextBlobId } from './executor.js';
import { SimUnavailableError } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { SimRandom } from './random.js';
import type { SimCluster } from './world.js';

export interface AcknowledgedUpload {
  history: string;
  name: string;
  text: string;
  /** The upload's job, and the account log position when it was accepted. */
  accepted?: { job: string; at: LogPosition } | undefined;
}

interface LogPosition {
  segment: string;
  seq: number;
}

/** The changes that were acknowledged to a user. */
export interface AcknowledgedChanges {
  histories: Map<string, { name: string }>;
  uploads: Map<string, AcknowledgedUpload>;
  /** Names of purged datasets, by id. */
  purged: Map<string, string>;
  /** Tool outputs by dataset id, with the content of their inputs. */
  made: Map<string, { history: string; job: string; inputs: string[] }>;
  /** The tag added to each dataset. Only one is added, because concurrent tag lists overwrite each other. */
  tags: Map<string, string>;
  /** The final state that the user saw for each job. */
  ends: Map<string, string>;
}

export type SimUserRequest<T> = (parts: EmbeddedNodeServices, account: string, node: NodeMachine) => Promise<T>;

export const SIM_USER_PASSWORD = 'correct horse';
/** Time after which a user stops retrying a request. */
const RETRY_MS_MAX = 120_000;
const HISTORIES_MAX = 3;
const WINDOWS_MAX = 2;
/** Number of files that all users repeatedly upload and purge, so that deleted blobs become needed again. */
const COMMON_FILES = 6;
/** Number of newest datasets whose durability the user queries. */
const DURABILITY_QUERY_COUNT = 3;

export class SimUser {
  account: string | undefined;
  readonly memory: AcknowledgedChanges = {
    histories: new Map(),
    uploads: new Map(),
    purged: new Map(),
    made: new Map(),
    tags: new Map(),
    ends: new Map(),
  };
  place: { lat: number; lon: number };
  /** If set, all of the user's requests go to this node. */
  staysAt: NodeMachine | undefined;
  isLocalOnly = false;
  hasOptedOut = false;
  /** Blobs that another user can get only by importing them. */
  readonly ownBlobs = new Set<string>();
  /** The histories whose datasets have had access roles since their creation. */
  readonly restrictedHistories = new Set<string>();
  /** The institutions at which the user has tried to sign up. */
  private readonly triedInstitutions = new Set<string>();
  /** Nodes where the user has a page open, most recent first. One may be a partitioned former home. */
  private windows: NodeMachine[] = [];
  private isBusy = false;
  private count = 0;
  private readonly tried = new Set<string>();
  /** Datasets whose content the user has seen. */
  private readonly known = new Set<string>();
  /** Datasets used as tool inputs, which are never purged. */
  protected readonly inputs = new Set<string>();
  /** The account log position at the user's last acknowledged request. */
  private written: LogPosition | undefined;
  private readonly clock: Pick<Clock, 'after' | 'monotonic'>;

  constructor(
    readonly name: string,
    protected readonly world: SimCluster,
    protected readonly chance: SimRandom,
  ) {
    this.place = { lat: chance.int(37, 61), lon: chance.int(-9, 27) };
    this.clock = { after: (...given) => world.time.after(...given), monotonic: () => world.time.now };
    world.users.push(this);
  }

  get email(): string {
    return `${this.name}@example.org`;
  }

  /** The user's institution. Undefined after sign-up attempts at several, since any of them may have succeeded. */
  get institution(): string | undefined {
    return this.account !== undefined && this.triedInstitutions.size === 1 ? [...this.triedInstitutions][0] : undefined;
  }

  /** Closes all open pages and sends a request through the network address. */
  async comeBack(): Promise<void> {
    if (this.account === undefined) return;
    this.windows = [];
    await this.ask('comes back', async () => {});
  }

  /** Performs one action, unless the previous one is still in progress. */
  async act(step = () => this.actNow()): Promise<void> {
    if (this.isBusy) return;
    this.isBusy = true;
    try {
      await this.tolerating(step());
    } finally {
      this.isBusy = false;
    }
  }

  /** Awaits a request, and traces instead of throwing the errors that a fault can cause. */
  async tolerating(request: Promise<void>): Promise<void> {
    try {
      await request;
    } catch (error) {
      if (!(error instanceof SimUnavailableError) && !isDomainError(error)) throw error;
      this.world.trace.step(`${this.name} gets the error: ${error.message}`);
    }
  }

  private async actNow(): Promise<void> {
    if (this.account === undefined) return this.signUp();
    const { chance, memory } = this;
    const history = chance.pick([...memory.histories.keys()]);
    const what = chance.float();
    if (history === undefined || (what < 0.1 && memory.histories.size < HISTORIES_MAX)) await this.newHistory();
    else if (what < 0.32) await this.upload(history);
    else if (what < 0.4) await this.upload(history, `common file ${chance.int(0, COMMON_FILES)}\n`);
    else if (what < 0.5) await this.purge();
    else if (what < 0.62) await this.tag();
    else if (what < 0.8) await this.runTool(history);
    else await this.look();
  }

  protected async signUp(at?: NodeMachine): Promise<void> {
    const { world, name } = this;
    const peer = await world.coordinator.ask(async ({ homes }) => homes.nearest(this.place).node);
    const node = at ?? world.nodes.find(({ key }) => key.peerId === peer);
    if (node === undefined) return;
    this.triedInstitutions.add(node.institution);
    const request = { email: this.email, username: name, password: SIM_USER_PASSWORD };
    const { account } = await node
      .ask(({ accounts }) => accounts.signUp(request))
      .catch(async (error: unknown) => {
        // The response to an earlier attempt may have been lost. Signing in completes a partly created account.
        const home = await world.coordinator.ask(async ({ directory, homes }) => {
          const known = await directory.find(name);
          return known && (await homes.resolve(known, this.place)).home?.record.peerId;
        });
        const attempt = { login: name, password: request.password, from: name };
        const signedIn = await world.nodes
          .find(({ key }) => key.peerId === home)
          ?.ask(({ accounts }) => accounts.signIn(attempt));
        if (!signedIn?.here) throw error;
        return signedIn;
      });
    this.account = account;
    this.windows = [node];
    world.trace.step(`${name} signs up at ${node.name}`);
  }

  async newHistory(): Promise<void> {
    const name = this.called('history');
    const { id } = await this.ask(`creates ${name}`, (parts, account) => parts.histories.create(account, { name }));
    this.memory.histories.set(id, { name });
  }

  /** Uploads a file into a new history whose datasets require the user's private role. Returns the dataset's id. */
  async uploadRestricted(): Promise<string> {
    const name = this.called('history');
    const history = await this.ask(`creates the restricted ${name}`, async ({ histories }, account) => {
      const { id } = await histories.create(account, { name });
      await histories.update(account, id, { newAccess: [account] });
      return id;
    });
    this.memory.histories.set(history, { name });
    this.restrictedHistories.add(history);
    await this.upload(history);
    return [...this.memory.uploads.keys()].at(-1) as string;
  }

  async optOutOfVolunteers(): Promise<void> {
    await this.ask('opts out of volunteers', ({ accounts }, account) =>
      accounts.setPreferences(account, { [VOLUNTEER_OPT_OUT_PREFERENCE]: true }),
    );
    this.hasOptedOut = true;
  }

  private newText(title: string): string {
    return `${title}\n${Buffer.from(this.chance.bytes(this.chance.int(1, 400))).toString('base64')}\n`;
  }

  async upload(history: string, common?: string, at?: NodeMachine): Promise<void> {
    const name = this.called('file');
    const text = common ?? this.newText(name);
    if (common === undefined) this.ownBlobs.add(computeTextBlobId(text));
    const { outputs, job } = await this.ask(
      `uploads ${name}`,
      ({ jobs }, account) =>
        jobs.submitFetch(account, {
          history,
          tool: 'upload1',
          items: [
            {
              ...{
                name,
                extension: 'txt',
                genomeBuild: '?',
                toPosixLines: true,
                spaceToTab: false,
                autoDecompress: true,
              },
              ...{ tags: [], source: { kind: 'text', text } },
            },
          ],
        }),
      at,
    );
    const accepted = this.written && { job, at: this.written };
    for (const dataset of Object.values(outputs)) this.memory.uploads.set(dataset, { history, name, text, accepted });
  }

  /** Returns the content of the user's uploads and copies, by dataset name. */
  listTexts(): Map<string, string> {
    return new Map([...this.memory.uploads.values()].map(({ name, text }) => [name, text]));
  }

  /**
   * Records the finished copies in a history as acknowledged, without reading their files, and returns their ids.
   * `texts` has the originals' content by dataset name.
   */
  async noteCopies(history: string, texts: ReadonlyMap<string, string>): Promise<string[]> {
    const { memory, world } = this;
    const copies = await this.ask('lists the copies', async ({ log }, account) => {
      const view = await log.view(account);
      return view.items(history).datasets.filter((one) => !one.purged && one.content?.state === 'ok');
    });
    return copies.flatMap(({ id, name }) => {
      const text = texts.get(name);
      if (text === undefined) return [];
      memory.uploads.set(id, { history, name, text });
      this.known.add(id);
      world.watch.seen(`the copy of ${name} that ${this.name} has`, id, computeTextBlobId(text));
      return [id];
    });
  }

  /** Stops monitoring the user's entries and files, because the account is about to be erased. */
  giveUp(): void {
    const { watch } = this.world;
    if (this.account !== undefined) watch.erased(this.account);
    for (const [id, { text }] of this.memory.uploads) watch.purged(id, computeTextBlobId(text));
  }

  /** Purges an upload, by default a random one. The checks stop expecting its content even if the request fails. */
  async purge(
    dataset = this.chance.pick(
      [...this.memory.uploads.keys()].filter((id) => this.known.has(id) && !this.inputs.has(id)),
    ),
  ): Promise<void> {
    const { memory, world } = this;
    const upload = memory.uploads.get(dataset ?? '');
    if (dataset === undefined || upload === undefined) return;
    memory.uploads.delete(dataset);
    memory.tags.delete(dataset);
    world.watch.purged(dataset, computeTextBlobId(upload.text));
    await this.ask(`purges ${upload.name}`, ({ datasets }, account) =>
      datasets.delete(account, dataset, { purge: true }),
    );
    memory.purged.set(dataset, upload.name);
  }

  private async tag(): Promise<void> {
    const dataset = this.chance.pick([...this.memory.uploads.keys()].filter((id) => !this.tried.has(id)));
    if (dataset === undefined) return;
    this.tried.add(dataset);
    const tag = this.called('tag').replaceAll(' ', '-');
    await this.ask(`adds ${tag}`, async ({ log, datasets }, account) => {
      const tags = (await log.view(account)).get('dataset', dataset)?.tags ?? [];
      return datasets.update(account, dataset, { tags: [...tags, tag] });
    });
    this.memory.tags.set(dataset, tag);
  }

  async runTool(history: string): Promise<void> {
    const { chance, memory } = this;
    const [input, upload] = chance.pick([...memory.uploads].filter(([, { history: its }]) => its === history)) ?? [];
    if (input === undefined || upload === undefined) return;
    this.inputs.add(input);
    const job = await this.ask('runs a tool', async ({ log, toolbox, jobs, blobs, tables }, account) => {
      const view = await log.view(account);
      const tool = toolbox.tool('cat1');
      if (tool === undefined) throw new Error('the tool cat1 is not installed');
      const state = { input1: { src: 'hda', id: input } };
      const plan = planToolRun(toolbox, tool, state, createToolParameterDataLookup(view, history, { blobs, tables }));
      if ('errors' in plan) throw new SimUnavailableError(`cat1 cannot run: ${JSON.stringify(plan.errors)}`);
      const [submitted] = await jobs.submit(account, plan.submissions);
      return submitted;
    });
    for (const dataset of Object.values(job?.outputs ?? {})) {
      memory.made.set(dataset, { history, job: job?.job ?? '', inputs: [upload.text] });
    }
  }

  /** Reads the account, and records final job states, which datasets have content, and which are reported safe. */
  async look(): Promise<void> {
    const { memory, name, world } = this;
    const ends = await this.ask('checks the jobs', async ({ log, replication }, account, node) => {
      const view = await log.view(account);
      const newest = [...memory.uploads.keys()].slice(-DURABILITY_QUERY_COUNT);
      for (const [id, upload] of memory.uploads) {
        const record = view.get('dataset', id);
        if (record === undefined || getDatasetContent(view, record)?.state !== 'ok') continue;
        if (!this.known.has(id) && node.hasBlob(computeTextBlobId(upload.text))) {
          this.known.add(id);
          world.watch.seen(upload.name, id, computeTextBlobId(upload.text));
        }
        if (!newest.includes(id)) continue;
        const rows = await rowsOf(log, upload);
        if ((await replication.durability(view, record)).state !== 'safe') continue;
        world.watch.calledSafe(node, upload.name, computeTextBlobId(upload.text), rows);
      }
      // Other tools fail on some nodes by design, so activities/results.ts checks their jobs.
      const reliable = [...view.list('job')].filter(({ tool }) => tool === 'cat1' || tool === 'upload1');
      return reliable.flatMap(({ id, outcome }) => (outcome ? [[id, getFinalJobState(outcome)] as const] : []));
    });
    for (const [job, end] of ends) {
      const before = memory.ends.get(job) ?? 'unable';
      if (canReplaceFinalState(before, end)) memory.ends.set(job, end);
      // A partitioned node may still show a superseded final state. The final check uses the merged log.
      else if (!canReplaceFinalState(end, before)) {
        throw new InvariantViolation(
          'a job ends once',
          `${name} saw job ${job} finish as ${before}, and then as ${end}`,
        );
      }
    }
  }

  /** Returns the store key of the last entry that the node's process wrote for this user. */
  async lastRowAt(node: NodeMachine): Promise<string | undefined> {
    const written = await lastWritten(node.parts.log, this.account as string);
    return written && getAccountLogEntryDbKey(written.segment, written.seq);
  }

  /** Reports the account log's current position to the invariant monitor as acknowledged. */
  private async noteWritten({ log }: EmbeddedNodeServices, account: string): Promise<void> {
    this.written = await lastWritten(log, account);
    if (this.written)
      this.world.watch.acknowledged(
        this.name,
        this.written.segment,
        getAccountLogEntryDbKey(this.written.segment, this.written.seq),
      );
  }

  protected called(what: string): string {
    this.count += 1;
    return `${what} ${this.count} of ${this.name}`;
  }

  /** Runs a request at the user's current home, or at the node `at`. On success, its writes count as acknowledged. */
  async ask<T>(what: string, work: SimUserRequest<T>, at?: NodeMachine): Promise<T> {
    const account = this.account as string;
    const end = this.clock.monotonic() + RETRY_MS_MAX;
    for (;;) {
      const node = at ?? (await this.home(account, end));
      try {
        const result = await node.ask(async (parts) => {
          // Direct calls skip the API's authentication, which alone keeps a standalone node from serving any id.
          if (parts.neighbours.isAlone && (await parts.log.view(account)).get('account', account) === undefined)
            throw new SimUnavailableError(`${node.name} does not know ${this.name}`);
          const end = parts.neighbours.now.asks(account, true);
          try {
            await parts.homes.whenHere(account);
            const done = await work(parts, account, node);
            await this.noteWritten(parts, account);
            return done;
          } finally {
            end();
          }
        });
        this.windows = [node, ...this.windows.filter((one) => one !== node)].slice(0, WINDOWS_MAX);
        this.world.trace.step(`${this.name} ${what} at ${node.name}`);
        return result;
      } catch (error) {
        this.windows = this.windows.filter((one) => one !== node);
        // A `homes/` error means that the request had no effect, so it is safe to retry.
        const mayRepeat = at === undefined && isDomainError(error) && error.code.startsWith('homes/');
        if (!mayRepeat || this.clock.monotonic() > end) throw error;
        await sleep(this.clock as Clock, 1000);
      }
    }
  }

  /**
   * Finds the serving node without the coordinator: queries a random node, which forwards at most once
   * (node/api/site/failover.ts).
   */
  private async findFallbackNode(account: string): Promise<NodeMachine | undefined> {
    const { nodes } = this.world;
    const routeFrom = async (node: NodeMachine | undefined) => {
      const peer = await node?.ask(async ({ neighbours }) => {
        const guide = neighbours.now.detour?.guide;
        if (guide === undefined) throw new SimUnavailableError(`${node.name} has not joined yet`);
        guide.forget({ account });
        return guide.wayTo({ account }, this.name);
      });
      return peer === undefined ? node : nodes.find(({ key }) => key.peerId === peer);
    };
    try {
      const next = await routeFrom(this.chance.pick(nodes));
      return (await routeFrom(next)) === next ? next : undefined;
    } catch (error) {
      if (error instanceof SimUnavailableError || isDomainError(error)) return undefined;
      throw error;
    }
  }

  private async home(account: string, end: number): Promise<NodeMachine> {
    const { world, chance } = this;
    if (this.staysAt !== undefined) return this.staysAt;
    const open = chance.pick(this.windows);
    if (open?.isServing && chance.is(0.7)) return open;
    for (;;) {
      const resolved = await world.coordinator
        .ask(async ({ directory, homes }) => {
          const known = await directory.byId(account);
          return known && homes.resolve(known, this.place);
        })
        .catch((error: unknown) => {
          if (error instanceof SimUnavailableError || isDomainError(error)) return undefined;
          throw error;
        });
      const node = world.nodes.find(({ key }) => key.peerId === resolved?.home?.record.peerId);
      const found = node ?? (resolved === undefined ? await this.findFallbackNode(account) : undefined);
      if (found !== undefined) return found;
      if (this.clock.monotonic() > end) throw new SimUnavailableError('the home node is unreachable');
      await sleep(this.clock as Clock, Math.min(5000, Math.max(500, resolved?.retryAfterMs ?? 2000)));
    }
  }
}

/** The last entry that the running process has written for the account. */
async function lastWritten(log: EmbeddedNodeServices['log'], account: string): Promise<LogPosition | undefined> {
  const { writer } = log.writtenBy(Number.POSITIVE_INFINITY);
  const [segment, position] =
    Object.entries(await log.vector(account))
      .filter(([name]) => name.endsWith(writer))
      .sort()
      .at(-1) ?? [];
  return segment === undefined || position === undefined ? undefined : { segment, seq: position.seq };
}

/**
 * Returns the store key of an upload's outcome entry if the accepting process wrote it, or else of its submission
 * entry.
 */
async function rowsOf(log: EmbeddedNodeServices['log'], { accepted }: AcknowledgedUpload): Promise<string[]> {
  const key = accepted && parseSegmentKey(accepted.at.segment);
  if (accepted === undefined || key === undefined) return [];
  const { segment, seq: first } = accepted.at;
  for (let seq = first; ; seq++) {
    const entry = await log.entry(key, seq);
    if (entry === undefined) return seq === first ? [] : [getAccountLogEntryDbKey(segment, first)];
    if (entry.type === 'job.outcome' && entry.payload.id === accepted.job)
      return [getAccountLogEntryDbKey(segment, seq)];
  }
}
