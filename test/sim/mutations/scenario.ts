/**
 * Runs scripted scenarios in the simulator, followed by the same invariant checks as random simulations. A script that
 * cannot reach its intended state throws a plain error, which never counts as a violation.
 */

import { z } from 'zod';
import type { DrainCommandResponse } from '../../../node/network/drain/command.js';
import type { DrainLeftoverName } from '../../../node/network/drain/leftovers/kinds.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { InvariantViolation, PER_USER_INVARIANT_CHECKS } from '../checks.js';
import { FILE_INVARIANT_CHECKS } from '../file-checks.js';
import { type SimMachine, type SimMachineBackup, SimUnavailableError } from '../machine.js';
import type { NodeMachine } from '../node-machine.js';
import { SimRandom } from '../random.js';
import { submitTool } from '../requests.js';
import { sendFile } from '../tus.js';
import { SimUser } from '../user.js';
import type { VolunteerMachine, VolunteerSetup } from '../volunteers/machine.js';
import { requireSuccessBody, SimHttpServers } from '../web.js';
import { SimCluster, type SimClusterOptions } from '../world.js';

const SETTLE_MS = 45_000;
const ERASURE_MS = 40_000;
const WAIT_MAX_MS = 15 * 60_000;

export interface SimScenario {
  nodes: number;
  /** Node setups, by node name: Uppsala, Freiburg, Lyon, Delft, Porto, Tartu, Ghent, Turin. */
  setups?: SimClusterOptions['setups'];
  /** Whether to run the gateway and the nodes' HTTP API. */
  hasWeb?: boolean;
  play(scene: SimScenarioDriver): Promise<void>;
}

interface SentFile {
  user: SimUser;
  id: string;
  text: string;
}

/** Runs a scripted scenario and the final checks. Rejects with `InvariantViolation` if an invariant is violated. */
export async function runSimScenario(script: SimScenario, options: Partial<SimClusterOptions> = {}): Promise<void> {
  const world = await SimCluster.create({ seed: 'directed', setups: script.setups, ...options, nodes: script.nodes });
  try {
    const scene = new SimScenarioDriver(world, script.hasWeb ? new SimHttpServers(world) : undefined);
    await world.found();
    await script.play(scene);
    await scene.check();
  } finally {
    await world.end();
  }
}

export class SimScenarioDriver {
  private readonly users: SimUser[] = [];
  /** Acknowledged uploads that no job has used yet. */
  private readonly sent: SentFile[] = [];
  private readonly kept: { user: SimUser; dataset: string; text: string }[] = [];
  private readonly revoked: NodeMachine[] = [];

  constructor(
    readonly world: SimCluster,
    readonly web: SimHttpServers | undefined,
  ) {}

  node(name: string): NodeMachine {
    const node = this.world.nodes.find((one) => one.name === name);
    if (node === undefined) throw new Error(`the simulation has no node ${name}`);
    return node;
  }

  /** Signs up a user at the node, creates a history, and allows time for replication. */
  async user(name: string, at: NodeMachine): Promise<SimUser> {
    const { world } = this;
    const user = new SimUser(name, world, new SimRandom(name));
    user.place = at.place;
    this.users.push(user);
    await world.pass(2000);
    await world.until(user.act());
    await world.until(user.newHistory());
    if (this.homeOf(user) !== at) throw new Error(`${name} did not sign up at ${at.name}`);
    await world.pass(3000);
    return user;
  }

  /** Invites and starts a volunteer, and waits for its first report. */
  async volunteer(sponsor: NodeMachine, setup?: VolunteerSetup): Promise<VolunteerMachine> {
    const { world } = this;
    const machine = await world.until(world.volunteers.invite(sponsor, setup));
    await world.until(machine.start());
    await world.until(machine.running.connected);
    return machine;
  }

  /** Leaves a user who is about to be erased out of the checks. */
  forget(user: SimUser): void {
    this.users.splice(this.users.indexOf(user), 1);
    if (user.account !== undefined) this.world.watch.erased(user.account);
  }

  /** Returns the user's home node according to the coordinator. */
  homeOf({ account = '' }: SimUser): NodeMachine | undefined {
    const home = this.world.coordinator.parts.directory.homeOf(account);
    return this.world.nodes.find(({ key }) => key.peerId === home);
  }

  /** Uploads a file. Resolves when the request is acknowledged, before the upload job finishes. */
  upload(user: SimUser, text?: string): Promise<void> {
    return this.world.until(user.upload(getFirstHistoryId(user), text));
  }

  /** Uploads the text, and resolves with the id of its dataset when that is ready. */
  async dataset(user: SimUser, text?: string): Promise<string> {
    await this.upload(user, text);
    const dataset = [...user.memory.uploads.keys()].at(-1) as string;
    await this.result(user, dataset);
    return dataset;
  }

  /** Copies the owner's first history into the taker's account without reading it, and returns the copies' ids. */
  async importHistory(owner: SimUser, taker: SimUser): Promise<string[]> {
    const { world, web } = this;
    if (web === undefined) throw new Error('this script needs hasWeb');
    const send = (user: SimUser, method: string, path: string, body: object) =>
      world.until(
        user.ask(`sends ${method} ${path}`, async ({ accounts }, account, node) => {
          const response = await web.call(method, path, { key: await accounts.keys.create(account), body, at: node });
          return requireSuccessBody({ ...response, request: `${method} ${path}`, node });
        }),
      );
    const history = getFirstHistoryId(owner);
    await send(owner, 'PUT', `/api/histories/${history}/share_with_users`, { user_ids: [taker.email] });
    await world.pass(2000);
    const { id } = await send(taker, 'POST', '/api/histories', { history_id: history });
    return world.until(taker.noteCopies(id, owner.listTexts()));
  }

  /** Erases the user, and allows time for every holder that is up to delete the files. */
  async erase(user: SimUser, at: NodeMachine): Promise<void> {
    this.forget(user);
    user.giveUp();
    await this.world.until(at.command('user-erase', { login: user.name, yes: true }));
    await this.world.pass(ERASURE_MS);
  }

  /** Submits a job on the dataset `input`. The script has to check its result. */
  run(
    user: SimUser,
    tool: string,
    input: string,
    more: { ref?: string; version?: string; usesJobCache?: boolean } = {},
  ): Promise<{ job: string; output: string }> {
    const request = { history: getFirstHistoryId(user), tool, input, ...more };
    return this.world.until(user.ask(`runs ${tool}`, (_parts, account, node) => submitTool(node, account, request)));
  }

  /** Waits until the job of a dataset has ended. `text` is the content, or the message of a failure. */
  async result(user: SimUser, dataset: string): Promise<{ state: string; text: string }> {
    const { world } = this;
    const read = () =>
      user.ask(`reads dataset ${dataset}`, async ({ log, datasets }, account) => {
        const view = await log.view(account);
        const record = view.get('dataset', dataset);
        const content = record && getDatasetContent(view, record);
        if (content?.state !== 'ok') return content && { state: content.state, text: content.info ?? '' };
        return { state: 'ok', text: (await datasets.text(view, dataset, 1_000_000)).text ?? '' };
      });
    for (const end = world.time.now + WAIT_MAX_MS; world.time.now < end; await world.pass(1000)) {
      const result = await world.until(read());
      if (result !== undefined) return result;
    }
    throw new Error(`timed out waiting for dataset ${dataset}`);
  }

  /** Waits for a successful result, and requires it to be unchanged in the final checks. */
  async keepResult(user: SimUser, dataset: string): Promise<void> {
    const { state, text } = await this.result(user, dataset);
    if (state !== 'ok')
      throw new Error(`the script needs a successful result, but dataset ${dataset} is ${state}: ${text}`);
    this.kept.push({ user, dataset, text });
  }

  /** Sends a file over TUS, and leaves it unused until the final checks. */
  async send(user: SimUser): Promise<void> {
    const text = `sent by ${user.name} at step ${this.world.trace.steps}\n`;
    const sending = user.ask('sends a file', ({ uploads }, account) => sendFile(uploads, account, text));
    this.sent.push({ user, text, id: await this.requireSuccess('everybody is served', user, sending) });
  }

  /** Returns a function that creates a history through the network address, like a user's script without retries. */
  async program(user: SimUser): Promise<() => Promise<void>> {
    const { world, web } = this;
    if (web === undefined) throw new Error('this script needs hasWeb');
    const key = await world.until(
      user.ask('creates an API key', ({ accounts }, account) => accounts.keys.create(account)),
    );
    return async () => {
      const name = `history ${user.memory.histories.size} of a program`;
      const response = await this.requireSuccess(
        'everybody is served',
        user,
        web.post('/api/histories', key, { name }),
      );
      user.memory.histories.set(z.object({ id: z.string() }).parse(response).id, { name });
      world.trace.step(`${user.name} has ${name}`);
    };
  }

  /** Counts the user's jobs that have an outcome at the node. */
  async endedJobs({ account = '' }: SimUser, node: NodeMachine): Promise<number> {
    const view = await this.world.until(node.ask(({ log }) => log.view(account)));
    return [...view.list('job')].filter(({ outcome }) => outcome !== undefined).length;
  }

  /** Moves the user to another home node, as an operator would, and waits for the move. */
  async rehome(user: SimUser, to: NodeMachine): Promise<void> {
    const { world } = this;
    await world.until(world.coordinator.running.rehome({ login: user.name }, to.key.peerId));
    await this.untilAt(user, to);
  }

  untilAt({ name, account = '' }: SimUser, node: NodeMachine): Promise<void> {
    return this.until(`${node.name} is the home of ${name}`, () => node.parts.homes.status(account).at === 'here');
  }

  /** Waits until the node reports all of the user's datasets as safe. */
  async untilSafe({ name, account = '' }: SimUser, node: NodeMachine): Promise<void> {
    const { world } = this;
    const isSafe = () =>
      node.ask(async ({ log, replication }) => {
        const view = await log.view(account);
        const states = await Promise.all([...view.list('dataset')].map((one) => replication.durability(view, one)));
        return states.every(({ state }) => state === 'safe');
      });
    for (const end = world.time.now + WAIT_MAX_MS; !(await world.until(isSafe())); await world.pass(100)) {
      if (world.time.now > end) throw new Error(`timed out waiting until all data of ${name} is safe`);
    }
    world.trace.step(`${node.name} reports all data of ${name} as safe`);
  }

  /** Partitions the machine from `others` (by default, all). Returns a function that heals the partition. */
  cutOff(machine: SimMachine, others: SimMachine[] = [...this.world.nodes, this.world.coordinator]): () => void {
    return this.world.cutOff(machine, others);
  }

  /** Starts the machine, killing it first if it is running. */
  async restart(machine: SimMachine & { start(): Promise<void> }): Promise<void> {
    machine.kill();
    this.world.trace.step(`${machine.name} starts`);
    await this.world.until(machine.start());
  }

  lose(node: NodeMachine): void {
    this.world.trace.step(`${node.name} is lost with its disk`);
    node.burn();
    this.world.remove(node);
  }

  putBack(machine: SimMachine, backup: SimMachineBackup): void {
    this.world.trace.step(`${machine.name} is restored from its backup`);
    machine.burn();
    machine.restore(backup);
  }

  async revoke(node: NodeMachine): Promise<void> {
    await this.world.until(this.world.coordinator.running.revoke(node.key.peerId, 'its key was stolen', true));
    this.revoked.push(node);
    this.world.trace.step(`${node.name} is revoked`);
  }

  /** Drains the node and wipes its disk after the receipt. `meanwhile` runs once the drain has started. */
  async drain(node: NodeMachine, meanwhile?: () => Promise<void>, accept: DrainLeftoverName[] = []): Promise<void> {
    const { time, trace } = this.world;
    const ends: (Error | undefined)[] = [];
    trace.step(`${node.name} is drained`);
    node.onEnd = (problem) => ends.push(problem);
    node.command('drain', { accept }).then(
      (response) => {
        const { leftovers, text } = response as DrainCommandResponse;
        if (leftovers !== undefined) ends.push(new Error(text.join('\n')));
      },
      (error: Error) => ends.push(error),
    );
    await meanwhile?.();
    await time.runUntil(time.now + WAIT_MAX_MS, () => ends.length > 0);
    if (ends.length === 0)
      throw new InvariantViolation('a drain ends', `${node.name} cannot finish its drain`, [node.name]);
    if (ends[0] !== undefined)
      throw new InvariantViolation('a drain ends well', `${node.name}: ${ends[0].message}`, [node.name]);
    this.lose(node);
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    const { time, trace } = this.world;
    await time.runUntil(time.now + WAIT_MAX_MS, holds);
    if (!holds()) throw new Error(`timed out waiting until ${what}`);
    trace.step(what);
  }

  /** Reconnects all users through the network address, lets the network settle, and checks all invariants. */
  async check(): Promise<void> {
    const { world, users } = this;
    for (const user of users) user.staysAt = undefined;
    for (const user of users) await this.requireSuccess('everybody has a home', user, user.comeBack());
    for (const file of this.sent.splice(0))
      await this.requireSuccess('nothing acknowledged is lost', file.user, useSentFile(file));
    world.volunteers.checkMachines();
    await world.pass(SETTLE_MS);
    for (const { name, key } of this.revoked) {
      const state = world.coordinator.parts.registry.get(key.peerId)?.record.state;
      if (state !== 'revoked')
        throw new InvariantViolation('a revoked node stays out', `${name} is ${state}`, ['coordinator']);
    }
    for (const { user, dataset, text } of this.kept) {
      const now = await this.result(user, dataset);
      if (now.state === 'ok' && now.text === text) continue;
      throw new InvariantViolation(
        'a good result stays',
        `dataset ${dataset} of ${user.name} is now ${now.state}: ${now.text}`,
      );
    }
    for (const user of users) {
      for (const check of [...FILE_INVARIANT_CHECKS, ...PER_USER_INVARIANT_CHECKS])
        await this.requireSuccess('everybody is served', user, check(world, user));
    }
  }

  /** Awaits a request that must succeed, and reports its failure as a violation of the named invariant. */
  private async requireSuccess<T>(promise: string, user: SimUser, work: Promise<T>): Promise<T> {
    try {
      return await this.world.until(work);
    } catch (error) {
      if (!isDomainError(error) && !(error instanceof SimUnavailableError)) throw error;
      throw new InvariantViolation(promise, `${user.name} got the error: ${error.message}`, [
        this.homeOf(user)?.name ?? 'coordinator',
      ]);
    }
  }
}

/** Turns a file sent over TUS into a dataset, and records it among the user's acknowledged uploads. */
async function useSentFile({ user, id, text }: SentFile): Promise<void> {
  const [history, name] = [getFirstHistoryId(user), text.trim()];
  const { outputs } = await user.ask('uses a previously sent file', async ({ uploads, jobs }, account) => {
    const file = await uploads.claim(account, id);
    const asItIs = {
      extension: 'txt',
      genomeBuild: '?',
      toPosixLines: false,
      spaceToTab: false,
      autoDecompress: false,
    };
    const item = { ...asItIs, name, tags: [], source: { kind: 'file' as const, path: file.path } };
    const submitted = await jobs.submitFetch(account, { history, tool: 'upload1', items: [item] });
    file.accepted?.();
    return submitted;
  });
  for (const dataset of Object.values(outputs)) user.memory.uploads.set(dataset, { history, name, text });
}

export function getFirstHistoryId({ name, memory }: SimUser): string {
  const [history] = memory.histories.keys();
  if (history === undefined) throw new Error(`${name} has no history`);
  return history;
}
