/**
 * A short random simulation in which users and operators combine the features that move or delete files. Each episode
 * is an import that nobody reads, a hindrance that may keep the importer's node from fetching it, and a fate for the
 * original. Random changes of rules, quotas and machines come in between, and so do the incidents of incidents/. No
 * last copy is destroyed, so no file may be lost.
 */

import { DRAIN_LEFTOVER_NAMES } from '../../node/network/drain/leftovers/kinds.js';
import type { NodeOptions } from '../../node/options.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { checkNoDataLost, InvariantViolation } from './checks.js';
import { FILE_INVARIANT_CHECKS } from './file-checks.js';
import { returnLate } from './incidents/absence.js';
import { BURST_ROUTES, crashInBurst } from './incidents/burst.js';
import { applyCleanupRules, CLEANUP_ROUTES } from './incidents/cleanup.js';
import { abandonDisks, refuseFiles, rehearseOnCopy } from './incidents/disks.js';
import type { Incident, IncidentScene } from './incidents/incident.js';
import { INTERMEDIATE_ROUTES, keepOnlyMarked } from './incidents/intermediates.js';
import { teachLesson } from './incidents/lesson.js';
import { useUriElsewhere } from './incidents/moved-uri.js';
import { reclaimSpace } from './incidents/reclaim.js';
import { SimUnavailableError } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import { SimRandom } from './random.js';
import { SimResearcher } from './researcher.js';
import { checkRiskReports } from './risk-check.js';
import { SAME_ID_ROUTES, SameIdSources } from './same-id-sources.js';
import { COMMON_OPTIONS, type SimulationOptions, type SimulationReport } from './simulation.js';
import { CoordinatorPair } from './standby/pair.js';
import { requireSuccessBody, SimHttpServers } from './web.js';
import { SimCluster } from './world.js';

const ROUTES = /^\/api\/(dataset_collections|histories(\/:\w+(\/(contents|share_with_users|publish|unpublish))?)?)$/;
const NODES = 4;
const INSTITUTIONS = ['Uppsala', 'Freiburg', 'Lyon'];
const EPISODES = 6;
const FILES_PER_IMPORT = 3;
/** Long enough for the holders of an erased or local-only account to delete its files. */
const DELETION_MS = 20_000;
const DRAIN_MS_MAX = 45_000;
/** Long enough after a start for every member's report, and for the second scan for unreferenced files. */
const COLLECTION_MS = 330_000;

const INCIDENTS = {
  'clean-up': applyCleanupRules,
  'early deletion': reclaimSpace,
  intermediates: keepOnlyMarked,
  'crash in a burst': crashInBurst,
  'copied folder': rehearseOnCopy,
  'dead disks': abandonDisks({ isLocalOnly: false }),
  "a sibling's dead disks": abandonDisks({ isLocalOnly: true }),
  'refusing disks': refuseFiles,
  'moved URI': useUriElsewhere,
  lesson: async (scene) => {
    scene.reusedJobs += await teachLesson(scene, { isUndisturbed: false });
  },
  'weeks away': returnLate({ hasExpired: false }),
  'months away': returnLate({ hasExpired: true }),
} satisfies Record<string, Incident>;
/** These need a network without rules, and so come first. */
const OPENING_INCIDENTS: ReadonlySet<string> = new Set(['clean-up', 'early deletion', 'intermediates']);
const INCIDENT_SHARE = 0.6;

export type IncidentName = keyof typeof INCIDENTS;

export function parseIncidentName(name: string): IncidentName {
  if (Object.hasOwn(INCIDENTS, name)) return name as IncidentName;
  throw new Error(`there is no incident "${name}"; choose one of: ${Object.keys(INCIDENTS).join(', ')}`);
}

/** With `only`, that incident is played alone. */
export async function simulateCombinations(
  options: Omit<SimulationOptions, 'minutes'>,
  only?: IncidentName,
): Promise<SimulationReport> {
  const { seed } = options;
  const chance = new SimRandom(`${seed} combinations`);
  const world = await SimCluster.create({
    ...COMMON_OPTIONS,
    ...options,
    setups: { Delft: { institution: 'Uppsala' } },
    nodes: NODES,
    seed: `${seed} combinations`,
  });
  const { time, trace } = world;
  const run = new CombinationRun(world, chance);
  const report = (): SimulationReport => ({
    seed,
    nodes: NODES,
    digest: trace.digest(),
    steps: trace.steps,
    events: time.events,
    reusedJobs: run.reusedJobs,
    simulatedMs: Math.round(time.now - run.offMs),
  });
  try {
    await world.found();
    await world.pass(5000);
    await (only ? INCIDENTS[only](run) : run.play({ hasStandby: seed % 2 === 0, collectsGarbage: seed % 3 === 0 }));
    await run.check();
    return report();
  } catch (error) {
    if (!(error instanceof InvariantViolation)) throw error;
    const lastWords = Object.fromEntries(error.machines.map((name) => [name, trace.lastWords(name)]));
    return { ...report(), broken: { promise: error.promise, what: error.what, at: trace.steps, lastWords } };
  } finally {
    await world.end();
  }
}

class CombinationRun implements IncidentScene {
  /** The time for which all machines were off. */
  offMs = 0;
  reusedJobs = 0;
  readonly web: SimHttpServers;
  readonly sources: SameIdSources;
  private readonly pair: CoordinatorPair;
  private readonly users = new Set<SimResearcher>();
  private signUps = 0;

  constructor(
    readonly world: SimCluster,
    readonly chance: SimRandom,
  ) {
    this.web = new SimHttpServers(world, {
      routes: new RegExp(
        [ROUTES, SAME_ID_ROUTES, BURST_ROUTES, CLEANUP_ROUTES, INTERMEDIATE_ROUTES]
          .map(({ source }) => source)
          .join('|'),
      ),
      hasGateway: false,
    });
    this.sources = new SameIdSources(world, chance);
    this.pair = new CoordinatorPair(world);
  }

  async play({ hasStandby, collectsGarbage }: { hasStandby: boolean; collectsGarbage: boolean }): Promise<void> {
    const { world, chance } = this;
    const incidents = Object.entries(INCIDENTS).filter(([name]) => !OPENING_INCIDENTS.has(name));
    await applyCleanupRules(this);
    await reclaimSpace(this);
    if (!hasStandby) await keepOnlyMarked(this);
    if (hasStandby) await this.pair.enrol();
    const promotion = hasStandby ? chance.int(1, EPISODES) : undefined;
    this.reusedJobs += await teachLesson(this, { isUndisturbed: true });
    for (let episode = 0; episode < EPISODES; episode++) {
      await (episode === promotion ? this.promote() : this.changeNetwork());
      await this.playEpisode();
      if (!chance.is(INCIDENT_SHARE)) continue;
      for (const [name, incident] of incidents.splice(chance.int(0, incidents.length), 1)) {
        world.trace.step(`the incident is: ${name}`);
        await incident(this);
      }
    }
    if (collectsGarbage) await this.collectGarbage();
  }

  private async playEpisode(): Promise<void> {
    const { world, chance } = this;
    const owner = await this.pickUser();
    const taker = await this.pickUser(owner);
    if (owner === undefined || taker === undefined) return;
    if (chance.is(0.6)) await this.setLocalOnly(taker, true);
    // Only a local-only colleague can import from a local-only account.
    if (owner.isLocalOnly && !(taker.isLocalOnly && taker.institution === owner.institution))
      await this.setLocalOnly(owner, false);
    const history = await this.attempt(this.share(owner, taker));
    const home = this.homeOf(taker);
    if (history === undefined || home === undefined) return;
    const hindrance = this.pick(['none', 'no space', 'no space', 'pause', 'crash', 'full disk'] as const);
    if (hindrance === 'pause') await this.setOption([home], 'replication.paused', true);
    if (hindrance === 'no space') await this.setOption([home], 'storage.minFreeBytes', Number.MAX_SAFE_INTEGER);
    await this.attempt(this.copy(owner, taker, history));
    if (hindrance === 'crash') home.kill();
    home.isFull = hindrance === 'full disk';
    world.trace.step(`the hindrance at ${home.name} is: ${hindrance}`);
    await world.pass(chance.int(0, 3000));
    if (chance.is(0.3)) await this.setLocalOnly(taker, !taker.isLocalOnly);
    for (let fates = chance.int(1, 3); fates > 0 && this.users.has(owner); fates--)
      await this.endOriginal(owner, history);
    home.isFull = false;
    if (!home.isRunning) await world.until(home.start());
    if (hindrance === 'no space') await this.setOption([home], 'storage.minFreeBytes', 0);
    if (hindrance === 'pause' && chance.is(0.7)) await this.setOption([home], 'replication.paused', false);
    await world.pass(5000);
  }

  /** Returns a user other than `other`, who is often new. */
  private async pickUser(other?: SimResearcher): Promise<SimResearcher | undefined> {
    const { chance, users } = this;
    const known = chance.pick([...users].filter((user) => user !== other));
    if (known !== undefined && chance.is(0.6)) return known;
    return (await this.signUp(this.pick(this.nodesOf(this.pick(INSTITUTIONS))))) ?? known;
  }

  async signUp(node: NodeMachine): Promise<SimResearcher | undefined> {
    const { world, users } = this;
    const name = `user${++this.signUps}`;
    const user = new SimResearcher(name, world, this.web, new SimRandom(`${world.options.seed} ${name}`));
    user.place = node.place;
    await this.attempt(user.getReady(node));
    if (!user.isReady) return undefined;
    users.add(user);
    return user;
  }

  /** Uploads files into a new history, and shares it. */
  private async share(owner: SimResearcher, taker: SimResearcher): Promise<string> {
    const { id } = requireSuccessBody(await owner.call('POST', '/api/histories', { name: `for ${taker.name}` }));
    for (let count = 0; count < FILES_PER_IMPORT; count++) await owner.upload(id);
    await this.world.time.sleep(4000);
    requireSuccessBody(await owner.call('PUT', `/api/histories/${id}/share_with_users`, { user_ids: [taker.email] }));
    await this.world.time.sleep(1000);
    return id;
  }

  /** Copies the shared datasets with their history, one by one, or as a collection. */
  private async copy(owner: SimResearcher, taker: SimResearcher, history: string): Promise<void> {
    const way = this.pick(['history', 'datasets', 'collection'] as const);
    const ids = listUploadsIn(owner, history);
    const request = way === 'history' ? { history_id: history } : { name: 'copies' };
    const { id } = requireSuccessBody(await taker.call('POST', '/api/histories', request));
    const add = async (body: object) =>
      requireSuccessBody(await taker.call('POST', `/api/histories/${id}/contents`, body));
    if (way === 'datasets') for (const content of ids) await add({ source: 'hda', content });
    if (way === 'collection') {
      const element_identifiers = ids.map((one) => ({ src: 'hda', id: one, name: one }));
      await add({
        type: 'dataset_collection',
        collection_type: 'list',
        name: 'list',
        element_identifiers,
        copy_elements: true,
      });
    }
    const copies = await taker.noteCopies(id, owner.listTexts());
    this.world.trace.step(`${taker.name} has copied ${copies.length} files of ${owner.name} as ${way}`);
  }

  private async endOriginal(owner: SimResearcher, history: string): Promise<void> {
    const fate = this.pick(['erase', 'erase', 'erase', 'purge', 'purge', 'local-only', 'rule'] as const);
    const nodes = this.nodesOf(owner.institution);
    const [node] = nodes;
    if (fate === 'purge') for (const id of listUploadsIn(owner, history)) await this.attempt(owner.purge(id));
    else if (fate === 'rule') await this.setOption(nodes, 'replication.maySendTo', []);
    else if (fate === 'local-only') await this.setLocalOnly(owner, true);
    else if (node !== undefined) await this.erase(owner, node);
    if (fate === 'erase' || fate === 'local-only') await this.world.pass(DELETION_MS);
  }

  async erase(user: SimResearcher, at: NodeMachine): Promise<void> {
    // The checks stop expecting the user's data even if the command fails.
    this.users.delete(user);
    user.giveUp();
    this.world.trace.step(`${user.name} is erased`);
    await this.attempt(at.command('user-erase', { login: user.name, yes: true }));
  }

  private async changeNetwork(): Promise<void> {
    const { world, chance } = this;
    const change = this.pick(['quota', 'quota', 'rule', 'no rule', 'drain', 'drain', 'restart'] as const);
    const nodes = this.nodesOf(this.pick(INSTITUTIONS));
    const rule = this.pick(['replication.maySendTo', 'replication.mayHoldFrom'] as const);
    if (change === 'quota') await this.setOption(nodes, 'storage.capacityBytes', 1);
    else if (change === 'rule')
      await this.setOption(
        nodes,
        rule,
        INSTITUTIONS.filter(() => chance.is(0.6)),
      );
    else if (change === 'no rule') await this.setOption(world.nodes, rule, null);
    else if (change === 'drain') await this.drain(this.pick(world.nodes));
    else {
      world.trace.step('the coordinator restarts');
      world.coordinator.kill();
      await world.until(world.coordinator.start());
      await world.pass(10_000);
    }
  }

  private async promote(): Promise<void> {
    await this.attempt(this.pair.promote());
    await this.pair.untilFollowing();
  }

  /** Drains a node and replaces it. Rules and quotas may leave its data no place, and then the drain is cancelled. */
  async drain(node: NodeMachine): Promise<void> {
    const { world } = this;
    if (!world.hasRoom) return;
    let isOver = false;
    world.trace.step(`${node.name} is drained`);
    node.command('drain', { acceptCopies: 1, accept: DRAIN_LEFTOVER_NAMES }).catch(() => (isOver = true));
    await world.pass(DRAIN_MS_MAX, () => isOver || node.hasReceipt);
    if (!node.hasReceipt && !isOver) await this.attempt(node.command('drain', { cancel: true }));
    if (!node.hasReceipt) return;
    world.watch.drained(node);
    node.burn();
    world.remove(node);
    await world.until(world.join(world.addNode({ institution: node.institution, options: node.options })));
    await world.pass(5000);
  }

  /** Lets the grace period of purged files pass, and the holders delete them. */
  private async collectGarbage(): Promise<void> {
    await this.passOff(2 * DAY_MS);
    await this.world.pass(COLLECTION_MS);
  }

  async passOff(ms: number, absent?: NodeMachine): Promise<void> {
    const { world } = this;
    for (const machine of world.machines) machine.cutPower();
    this.offMs += ms;
    world.trace.step(`all machines are off for ${ms / DAY_MS} days`);
    await world.pass(ms);
    const returning = [...world.coordinators, ...world.nodes].filter((machine) => machine !== absent);
    await world.until(Promise.all(returning.map((machine) => machine.start())));
  }

  /** Checks every user's files. Rules and quotas stay in force, because neither may keep a user from her own data. */
  async check(): Promise<void> {
    const { world, users } = this;
    const served = async (user: SimResearcher, work: Promise<void>) => {
      try {
        await world.until(work);
      } catch (error) {
        if (!(error instanceof SimUnavailableError) && !isDomainError(error)) throw error;
        throw new InvariantViolation('everybody is served', `${user.name} got the error: ${error.message}`);
      }
    };
    for (const user of users) await served(user, user.comeBack());
    await world.pass(45_000);
    await checkRiskReports(world);
    for (const check of [...FILE_INVARIANT_CHECKS, checkNoDataLost])
      for (const user of users) await served(user, check(world, user));
    for (const user of users) await served(user, this.sources.check(user));
    world.trace.step('all invariants were checked');
  }

  async setLocalOnly(user: SimResearcher, localOnly: boolean): Promise<void> {
    const nodes = this.nodesOf(user.institution);
    const node = nodes.find((one) => one === this.homeOf(user)) ?? nodes[0];
    if (node === undefined || user.isLocalOnly === localOnly) return;
    this.world.trace.step(`local-only is turned ${localOnly ? 'on' : 'off'} for ${user.name}`);
    if (await this.attempt(node.command('user-local-only', { login: user.name, localOnly })))
      user.isLocalOnly = localOnly;
    await this.world.pass(2000);
  }

  private async setOption<K extends keyof NodeOptions>(nodes: readonly NodeMachine[], name: K, value: NodeOptions[K]) {
    for (const node of nodes) {
      this.world.trace.step(`${node.name} sets ${name} to ${JSON.stringify(value)}`);
      node.options[name] = value;
      await this.attempt(node.command('option', { name, value }));
    }
  }

  /** Returns the result of a request, or undefined after an error that a rule or a fault can cause. */
  async attempt<T>(work: Promise<T>): Promise<T | undefined> {
    try {
      return await this.world.until(work);
    } catch (error) {
      if (!(error instanceof SimUnavailableError) && !isDomainError(error)) throw error;
      this.world.trace.step(`the request fails: ${describeError(error)}`);
      return undefined;
    }
  }

  private nodesOf(institution: string | undefined): NodeMachine[] {
    return this.world.nodes.filter((node) => node.isServing && node.institution === institution);
  }

  homeOf({ account = '' }: SimResearcher): NodeMachine | undefined {
    return this.world.nodes.find((node) => node.isHomeOf(account));
  }

  private pick<T>(all: readonly T[]): T {
    return this.chance.pick(all) as T;
  }
}

function listUploadsIn({ memory }: SimResearcher, history: string): string[] {
  return [...memory.uploads].flatMap(([id, upload]) => (upload.history === history ? [id] : []));
}
