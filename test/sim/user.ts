/**
 * Somebody who works in the network and remembers everything that she was told: what was answered as done must be there
 * again, whatever happened to machines and lines. She goes where the network's address sends her, as the gateway would; with
 * a page still open she goes on where she was.
 */

import { createToolContext } from '../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../node/jobs/submit/tool-run.js';
import type { EmbeddedNodeServices } from '../../node/node.js';
import { getDatasetContent } from '../../protocol/account/records.js';
import { getEntryStoreKey, parseSegmentKey } from '../../protocol/log/namespaces.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Chance } from './chance.js';
import { Broken, endOf, mayFollow } from './checks.js';
import { blobOf } from './executor.js';
import { Gone } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { World } from './world.js';

export interface Upload {
  history: string;
  name: string;
  text: string;
  /** Its job, and how far her log was written when that was accepted. */
  accepted?: { job: string; at: Written } | undefined;
}

interface Written {
  segment: string;
  seq: number;
}

/** What she was told. */
export interface Memory {
  histories: Map<string, { name: string }>;
  uploads: Map<string, Upload>;
  /** Names by dataset. */
  purged: Map<string, string>;
  /** Outputs of tools by their dataset, with the texts that went in. */
  made: Map<string, { history: string; job: string; inputs: string[] }>;
  /** One each: of two lists of tags that are written at the same time, the later counts. */
  tags: Map<string, string>;
  /** How she saw a job end. */
  ends: Map<string, string>;
}

export type Work<T> = (parts: EmbeddedNodeServices, account: string, node: NodeMachine) => Promise<T>;

export const PASSWORD = 'correct horse';
/** She gives up a thing that does not come about in this time. */
const PATIENCE_MS = 120_000;
const HISTORIES_MAX = 3;
const WINDOWS_MAX = 2;
/** Files that everybody uploads and purges again and again, so that the same bytes are needed, deleted and needed anew. */
const COMMON_FILES = 6;
/** So many of her newest datasets she asks whether they are safe. */
const ASKED_SAFE = 3;

export class User {
  account: string | undefined;
  readonly memory: Memory = {
    histories: new Map(),
    uploads: new Map(),
    purged: new Map(),
    made: new Map(),
    tags: new Map(),
    ends: new Map(),
  };
  place: { lat: number; lon: number };
  /** When set, she uses the page that is open at this node and no other. */
  staysAt: NodeMachine | undefined;
  isLocalOnly = false;
  /** The institutions at which she has tried to sign up. */
  protected readonly triedInstitutions = new Set<string>();
  /** Her open pages: where she was served, the last first. One may still show a home that was cut off from the others. */
  private windows: NodeMachine[] = [];
  private isBusy = false;
  private count = 0;
  private readonly tried = new Set<string>();
  /** Datasets that she has seen with their content. */
  private readonly known = new Set<string>();
  /** Datasets that a tool was to read. */
  protected readonly inputs = new Set<string>();
  /** How far her log was written when she was last answered. */
  private written: Written | undefined;
  private readonly clock: Pick<Clock, 'after' | 'monotonic'>;

  constructor(
    readonly name: string,
    protected readonly world: World,
    protected readonly chance: Chance,
  ) {
    this.place = { lat: chance.int(37, 61), lon: chance.int(-9, 27) };
    this.clock = { after: (...given) => world.time.after(...given), monotonic: () => world.time.now };
  }

  get email(): string {
    return `${this.name}@example.org`;
  }

  /** By the network's address, whatever pages are still open. */
  async comeBack(): Promise<void> {
    if (this.account === undefined) return;
    this.windows = [];
    await this.ask('comes back', async () => {});
  }

  /** One thing, if she is not still at the last one. */
  async act(step = () => this.actNow()): Promise<void> {
    if (this.isBusy) return;
    this.isBusy = true;
    try {
      await this.tolerating(step());
    } finally {
      this.isBusy = false;
    }
  }

  /** Waits for a request that a fault may make fail. */
  async tolerating(request: Promise<void>): Promise<void> {
    try {
      await request;
    } catch (error) {
      if (!(error instanceof Gone) && !isDomainError(error)) throw error;
      this.world.trace.step(`${this.name} is refused: ${error.message}`);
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
    const wish = { email: this.email, username: name, password: PASSWORD };
    const { account } = await node
      .ask(({ accounts }) => accounts.signUp(wish))
      .catch(async (error: unknown) => {
        // The answer to a try may have been lost. Then she signs in, which makes what is missing of her account.
        const home = await world.coordinator.ask(async ({ directory, homes }) => {
          const known = await directory.find(name);
          return known && (await homes.resolve(known, this.place)).home?.record.peerId;
        });
        const attempt = { login: name, password: wish.password, from: name };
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
    const { id } = await this.ask(`makes ${name}`, (parts, account) => parts.histories.create(account, { name }));
    this.memory.histories.set(id, { name });
  }

  protected newText(title = this.called('text')): string {
    return `${title}\n${Buffer.from(this.chance.bytes(this.chance.int(1, 400))).toString('base64')}\n`;
  }

  async upload(history: string, common?: string, at?: NodeMachine): Promise<void> {
    const name = this.called('file');
    const text = common ?? this.newText(name);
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

  /** From her first try on she does not count on it, whatever the answer is. */
  private async purge(): Promise<void> {
    const { chance, memory, world } = this;
    const [dataset, upload] =
      chance.pick([...memory.uploads].filter(([id]) => this.known.has(id) && !this.inputs.has(id))) ?? [];
    if (dataset === undefined || upload === undefined) return;
    memory.uploads.delete(dataset);
    memory.tags.delete(dataset);
    world.watch.purged(dataset, blobOf(upload.text));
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
      if (tool === undefined) throw new Error('the tool cat1 is not there');
      const state = { input1: { src: 'hda', id: input } };
      const plan = planToolRun(toolbox, tool, state, createToolContext(view, history, { blobs, tables }));
      if ('errors' in plan) throw new Gone(`it cannot run: ${JSON.stringify(plan.errors)}`);
      const [submitted] = await jobs.submit(account, plan.submissions);
      return submitted;
    });
    for (const dataset of Object.values(job?.outputs ?? {})) {
      memory.made.set(dataset, { history, job: job?.job ?? '', inputs: [upload.text] });
    }
  }

  /** Opens her histories, and notices how jobs ended, which datasets have their content, and which are called safe. */
  async look(): Promise<void> {
    const { memory, name, world } = this;
    const ends = await this.ask('looks at her jobs', async ({ log, replication }, account, node) => {
      const view = await log.view(account);
      const newest = [...memory.uploads.keys()].slice(-ASKED_SAFE);
      for (const [id, upload] of memory.uploads) {
        const record = view.get('dataset', id);
        if (record === undefined || getDatasetContent(view, record)?.state !== 'ok') continue;
        if (!this.known.has(id) && node.hasBlob(blobOf(upload.text))) {
          this.known.add(id);
          world.watch.seen(upload.name, id, blobOf(upload.text));
        }
        if (!newest.includes(id)) continue;
        const rows = await rowsOf(log, upload);
        if ((await replication.durability(view, record)).state !== 'safe') continue;
        world.watch.calledSafe(node, upload.name, blobOf(upload.text), rows);
      }
      // The other tools fail at some nodes, so activities/results.ts judges their jobs.
      const reliable = [...view.list('job')].filter(({ tool }) => tool === 'cat1' || tool === 'upload1');
      return reliable.flatMap(({ id, outcome }) => (outcome ? [[id, endOf(outcome)] as const] : []));
    });
    for (const [job, end] of ends) {
      const before = memory.ends.get(job) ?? 'unable';
      if (mayFollow(before, end)) memory.ends.set(job, end);
      // A page that is open at a node which is cut off may still show an end that yields. The final check sees the merged log.
      else if (!mayFollow(end, before)) {
        throw new Broken('a job ends once', `${name} saw job ${job} end as ${before}, and then as ${end}`);
      }
    }
  }

  /** The key of the last entry that the node's process has written for her. */
  async lastRowAt(node: NodeMachine): Promise<string | undefined> {
    const written = await lastWritten(node.parts.log, this.account as string);
    return written && getEntryStoreKey(written.segment, written.seq);
  }

  /** The watch is told how far the node has written her log. */
  private async noteWritten({ log }: EmbeddedNodeServices, account: string): Promise<void> {
    this.written = await lastWritten(log, account);
    if (this.written)
      this.world.watch.acknowledged(
        this.name,
        this.written.segment,
        getEntryStoreKey(this.written.segment, this.written.seq),
      );
  }

  protected called(what: string): string {
    this.count += 1;
    return `${what} ${this.count} of ${this.name}`;
  }

  /** At her home, wherever that is by then, or in a page that is open `at` a node. Told as done when it is answered. */
  async ask<T>(what: string, work: Work<T>, at?: NodeMachine): Promise<T> {
    const account = this.account as string;
    const end = this.clock.monotonic() + PATIENCE_MS;
    for (;;) {
      const node = at ?? (await this.home(account, end));
      try {
        const result = await node.ask(async (parts) => {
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
        // Not begun: nothing of hers was touched.
        const mayRepeat = at === undefined && isDomainError(error) && error.code.startsWith('homes/');
        if (!mayRepeat || this.clock.monotonic() > end) throw error;
        await sleep(this.clock as Clock, 1000);
      }
    }
  }

  /** The network's address is gone: she asks any node, which passes her on at most once (node/api/site/failover.ts). */
  private async detour(account: string): Promise<NodeMachine | undefined> {
    const { nodes } = this.world;
    const wayFrom = async (node: NodeMachine | undefined) => {
      const peer = await node?.ask(async ({ neighbours }) => {
        const guide = neighbours.now.detour?.guide;
        if (guide === undefined) throw new Gone(`${node.name} has not joined yet`);
        guide.forget({ account });
        return guide.wayTo({ account }, this.name);
      });
      return peer === undefined ? node : nodes.find(({ key }) => key.peerId === peer);
    };
    try {
      const next = await wayFrom(this.chance.pick(nodes));
      return (await wayFrom(next)) === next ? next : undefined;
    } catch (error) {
      if (error instanceof Gone || isDomainError(error)) return undefined;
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
          if (error instanceof Gone || isDomainError(error)) return undefined;
          throw error;
        });
      const node = world.nodes.find(({ key }) => key.peerId === resolved?.home?.record.peerId);
      const found = node ?? (resolved === undefined ? await this.detour(account) : undefined);
      if (found !== undefined) return found;
      if (this.clock.monotonic() > end) throw new Gone('her home cannot be reached');
      await sleep(this.clock as Clock, Math.min(5000, Math.max(500, resolved?.retryAfterMs ?? 2000)));
    }
  }
}

/** The last entry that the running process has written for the account. */
async function lastWritten(log: EmbeddedNodeServices['log'], account: string): Promise<Written | undefined> {
  const { writer } = log.writtenBy(Number.POSITIVE_INFINITY);
  const [segment, position] =
    Object.entries(await log.vector(account))
      .filter(([name]) => name.endsWith(writer))
      .sort()
      .at(-1) ?? [];
  return segment === undefined || position === undefined ? undefined : { segment, seq: position.seq };
}

/** The entry with which an upload was accepted, and its outcome where the same process wrote that. */
async function rowsOf(log: EmbeddedNodeServices['log'], { accepted }: Upload): Promise<string[]> {
  const key = accepted && parseSegmentKey(accepted.at.segment);
  if (accepted === undefined || key === undefined) return [];
  const { segment, seq: first } = accepted.at;
  for (let seq = first; ; seq++) {
    const entry = await log.entry(key, seq);
    if (entry === undefined) return seq === first ? [] : [getEntryStoreKey(segment, first)];
    if (entry.type === 'job.outcome' && entry.payload.id === accepted.job) return [getEntryStoreKey(segment, seq)];
  }
}
