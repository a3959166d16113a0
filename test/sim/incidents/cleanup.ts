/**
 * Two institutions switch their clean-up rules on. Users use, delete, restore, share and keep their data, between moves,
 * clock jumps, restores, outages and an erasure. A use restores an expired history. The rules and their monitor stay on
 * for the rest of the run.
 */
import type { NodeHttpServerDeps } from '../../../node/app/http.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import { InvariantViolation } from '../checks.js';
import { CleanupMonitor, SIM_CLEANUP_MS, type WatchedItem } from '../cleanup-monitor.js';
import type { NodeMachine } from '../node-machine.js';
import { SimRandom } from '../random.js';
import { SimResearcher } from '../researcher.js';
import { requireSuccessBody } from '../web.js';
import { ExpiredUseRun } from './expired-use.js';
import type { Incident, IncidentScene } from './incident.js';

export const CLEANUP_ROUTES =
  /^(\/cleanup\/keep\/:id|\/api\/(cleanup\/notices|notifications|histories\/:\w+\/(disable_link_access|contents\/:\w+(\/display)?)))$/;
const WITH_RULES = ['Uppsala', 'Freiburg'];
const HISTORIES_PER_USER = 2;
const EVENTS = ['move', 'clock jump', 'restore', 'outage', 'temporary home', 'erasure'] as const;
const EVENTS_PER_RUN = 4;
const STEP_MS = 5000;
const END_MS_MAX = 600_000;

export const applyCleanupRules: Incident = (scene) => new CleanupRun(scene).play();

class CleanupRun {
  private readonly monitor: CleanupMonitor;
  private readonly users: SimResearcher[] = [];

  constructor(private readonly scene: IncidentScene) {
    this.monitor = new CleanupMonitor(scene.world, () => scene.world.time.now - scene.offMs);
  }

  async play(): Promise<void> {
    const { world, chance } = this.scene;
    world.forEveryNode((node) => this.prepare(node));
    for (const node of world.nodes) await this.addUser(node);
    // The user of the institution without rules begins as the guest of one that has them.
    const guest = this.users.find(({ institution }) => institution === 'Lyon') as SimResearcher;
    const host = world.nodes.find(({ name }) => name === 'Freiburg') as NodeMachine;
    await this.work(1);
    await this.scene.attempt(world.coordinator.running.rehome({ login: guest.name }, host.key.peerId));
    const [purgeDeleted, expireUnused, notice] = Object.values(SIM_CLEANUP_MS).map((ms) => `${ms / 1000}s`);
    for (const node of world.nodes.filter(({ name }) => WITH_RULES.includes(name))) {
      this.monitor.rulesSince.set(node.institution, this.monitor.now());
      await world.until(node.command('cleanup-set', { purgeDeleted, expireUnused, notice, force: true }));
    }
    const events = [...EVENTS];
    for (let count = 0; count < EVENTS_PER_RUN; count++) {
      await this.work(chance.int(2, 6));
      for (const event of events.splice(chance.int(0, events.length), 1)) await this.cause(event);
    }
    await this.useExpiredHistory();
    await this.finish();
  }

  private async useExpiredHistory(): Promise<void> {
    const { scene, monitor } = this;
    const { world, chance } = scene;
    const user = await scene.signUp(
      chance.pick(world.nodes.filter(({ name }) => WITH_RULES.includes(name))) as NodeMachine,
    );
    if (user === undefined || !monitor.rulesSince.has(user.institution))
      throw new InvariantViolation('everybody is served', 'no user can sign up at an institution with rules');
    await new ExpiredUseRun(scene, monitor, user).play({
      readNotices: () => this.readNotices(user),
      disturb: () => this.cause(chance.is(0.5) ? 'move' : 'restore', [user]),
    });
  }

  /** Watches each process of a node. Only Freiburg has a mail server, which knows only this incident's users. */
  private prepare(node: NodeMachine): void {
    const carry = async ({ to, text }: { to: string; text: string }) => {
      if (!this.users.some(({ email }) => email === to)) return 'refused' as const;
      this.monitor.noteTold(text);
      return 'accepted' as const;
    };
    const watch = ({ core, domain }: NodeHttpServerDeps) => {
      this.monitor.watch(node, core.log);
      if (node.institution === 'Freiburg') void domain.mail.use({ carry });
    };
    if (node.isServing) watch(node.services);
    const { createDoors } = node;
    if (createDoors === undefined) throw new Error('this incident needs the HTTP API');
    node.createDoors = (deps) => {
      watch(deps);
      return createDoors(deps);
    };
  }

  private async addUser(node: NodeMachine): Promise<void> {
    const { world, web } = this.scene;
    const name = `keeper${this.users.length}`;
    const user = new SimResearcher(name, world, web, new SimRandom(`${world.options.seed} ${name}`));
    user.place = node.place;
    await world.until(user.getReady(node));
    while (user.memory.histories.size < HISTORIES_PER_USER) await world.until(user.newHistory());
    for (const history of user.memory.histories.keys()) await world.until(user.upload(history));
    this.watchItems(user);
    this.users.push(user);
  }

  private watchItems(owner: SimResearcher): void {
    const { items } = this.monitor;
    for (const id of owner.memory.histories.keys()) if (!items.has(id)) items.set(id, { id, owner, usedAt: 0 });
    for (const [id, { history }] of owner.memory.uploads)
      if (!items.has(id)) items.set(id, { id, owner, usedAt: 0, history: items.get(history) });
  }

  private async work(steps: number, users = this.users): Promise<void> {
    const { world, chance } = this.scene;
    for (let step = 0; step < steps; step++) {
      for (const user of users) if (users.length === 1 || chance.is(0.5)) await this.scene.attempt(this.act(user));
      await world.pass(STEP_MS);
    }
  }

  private async act(user: SimResearcher): Promise<void> {
    const { chance } = this.scene;
    const item = chance.pick([...this.monitor.items.values()].filter((one) => one.owner === user && !one.isPurged));
    if (item === undefined) return;
    const { history = item } = item;
    const historyPath = `/api/histories/${history.id}`;
    const path = item === history ? historyPath : `${historyPath}/contents/${item.id}`;
    const call = async (method: string, to: string, body?: object) =>
      requireSuccessBody<{ deleted?: boolean; errors?: string[] }>(await user.call(method, to, body));
    const at = this.monitor.now();
    const action = chance.pick(['open', 'open', 'keep', 'read', 'delete', 'delete', 'share'] as const);
    if (action === 'read') return this.readNotices(user);
    const wasExpired = history.isExpired;
    if (item.deletedAt !== undefined && chance.is(0.5)) {
      item.deletedBy = undefined;
      item.isExpired = false;
      await call('PUT', path, { deleted: false });
      item.deletedAt = undefined;
    } else if (action === 'delete') {
      item.deletedAt ??= at;
      item.isExpired = false;
      const response = await user.call('PUT', path, { deleted: true });
      requireSuccessBody(response);
      item.deletedBy = response.node;
    } else if (action === 'share') {
      const isShared = !history.isShared;
      history.isShared = false;
      const reader = isShared && chance.is(0.5) ? chance.pick(this.users.filter((one) => one !== user)) : undefined;
      if (reader === undefined) await call('PUT', `${historyPath}/${isShared ? 'publish' : 'disable_link_access'}`, {});
      const { errors = [] } = await call('PUT', `${historyPath}/share_with_users`, {
        user_ids: reader ? [reader.email] : [],
      });
      if (errors.length > 0) return;
      history.isShared = isShared;
      history.reader = reader;
    } else {
      const { deleted } = await call('GET', action === 'keep' ? `/cleanup/keep/${history.id}` : historyPath);
      if (deleted && !wasExpired) return;
    }
    if (wasExpired && history.isExpired) this.monitor.noteRestored(history);
    history.usedAt = at;
    history.toldAt = undefined;
  }

  private async readNotices(user: SimResearcher): Promise<void> {
    const all = requireSuccessBody<{ id: string; seen: boolean }[]>(await user.call('GET', '/api/cleanup/notices'));
    const notices = all.filter(({ seen }) => !seen);
    if (notices.length === 0) return;
    this.monitor.noteTold(JSON.stringify(notices));
    const request = { notification_ids: notices.map(({ id }) => id), changes: { seen: true } };
    requireSuccessBody(await user.call('PUT', '/api/notifications', request));
  }

  private async cause(event: (typeof EVENTS)[number], users = this.users): Promise<void> {
    const { scene } = this;
    const { world, chance } = scene;
    const user = chance.pick(
      users.filter(({ institution }) => this.monitor.rulesSince.has(institution)),
    ) as SimResearcher;
    const home = scene.homeOf(user);
    if (home === undefined) return;
    world.trace.step(`the event for ${user.name} at ${home.name} is: ${event}`);
    if (event === 'move') {
      for (const { name: login } of users) {
        const { key } = chance.pick(world.nodes) as NodeMachine;
        await scene.attempt(world.coordinator.running.rehome({ login }, key.peerId));
      }
    } else if (event === 'clock jump') {
      home.calendar.offsetMs = (chance.is(0.7) ? 1 : -1) * chance.int(50_000, 3 * DAY_MS);
      await this.work(2, [user]);
      home.calendar.offsetMs = 0;
    } else if (event === 'restore') {
      const backup = home.backUp();
      await this.work(2, users === this.users ? [user] : []);
      await world.pass(END_MS_MAX, () => world.nodes.every((node) => node.isAllSafe));
      home.burn();
      home.restore(backup);
      home.rejoin();
      await world.until(home.start());
    } else if (event === 'outage') await scene.passOff(2 * DAY_MS);
    else if (event === 'temporary home') {
      for (const machine of [world.coordinator, home]) machine.kill();
      await this.work(3, [user]);
      await world.until(Promise.all([world.coordinator.start(), home.start()]));
    } else {
      users.splice(users.indexOf(user), 1);
      this.monitor.noteErased(user);
      await scene.erase(user, world.nodes.find(({ institution }) => institution === user.institution) ?? home);
    }
    await world.pass(2 * STEP_MS);
  }

  /** Users only read their notices, until all that the rules cover is purged. One new history ensures an expiry. */
  private async finish(): Promise<void> {
    const { scene, monitor } = this;
    const { world } = scene;
    const users = this.users.filter(({ institution }) => monitor.rulesSince.has(institution));
    const isLeft = ({ owner, isPurged, isShared, history }: WatchedItem) =>
      users.includes(owner) && history === undefined && !isPurged && !isShared;
    const findLeft = () => [...monitor.items.values()].find(isLeft);
    for (const user of users) {
      await scene.attempt(user.newHistory());
      this.watchItems(user);
    }
    // A request whose response was lost may have shared a history.
    for (const { id, owner } of [...monitor.items.values()].filter(isLeft)) {
      const view = await scene.attempt(owner.ask('lists histories', ({ log }, account) => log.view(account)));
      const { published, sharedWith = {} } = view?.get('history', id) ?? {};
      if (published || Object.keys(sharedWith).length > 0) (monitor.items.get(id) as WatchedItem).isShared = true;
    }
    for (const end = world.time.now + END_MS_MAX; findLeft() && world.time.now < end; await world.pass(STEP_MS))
      for (const user of users) await scene.attempt(this.readNotices(user));
    const left = findLeft();
    if (left === undefined && Object.values(monitor.counts).every((count) => count > 0)) return;
    const what = left ? `history ${left.id} of ${left.owner.name} is still not purged` : 'a rule has removed nothing';
    throw new InvariantViolation('clean-up rules are applied', what);
  }
}
