/** The users of a random simulation, and the choice of each user's next action. */
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Activity } from './activities/activity.js';
import { Analyses } from './activities/analyses.js';
import { Placement } from './activities/placement.js';
import { Rights } from './activities/rights.js';
import { Sharing } from './activities/sharing.js';
import { Chance } from './chance.js';
import { Broken, USER_CHECKS } from './checks.js';
import type { Institutions } from './institutions.js';
import { Gone } from './machine.js';
import { Researcher } from './researcher.js';
import { Web } from './web.js';
import type { World } from './world.js';

/** The API routes that the activities use. Registering all routes would dominate a node's startup time. */
const ROUTES = new RegExp(
  `^/api/(${[
    '(histories|datasets|jobs|users|groups|roles|quotas|workflows|invocations|libraries|libraries/datasets)(/:\\w+)?',
    'users/current',
    'histories/:\\w+/share_with_users',
    'groups/:\\w+/users/:\\w+',
    '(libraries|folders)/:\\w+/(permissions|contents)',
    'workflows/:\\w+/invocations',
    'invocations/:\\w+/steps/:\\w+',
  ].join('|')})$`,
);
/** Fraction of the users who sign up before the first fault. */
const EARLY_SHARE = 0.8;
/** Time allowed for nodes to connect and to replicate the institutions' first entries. */
const PROPAGATION_MS = 15_000;

export class Community {
  readonly users: readonly Researcher[];
  readonly analyses: Analyses;
  readonly placement: Placement;
  readonly sharing: Sharing;
  private readonly rights: Rights;
  private readonly chance: Chance;

  /** Must be constructed before the simulated machines start. */
  constructor(
    private readonly world: World,
    institutions: Institutions,
    size: number,
  ) {
    const createRandom = (what: string) => new Chance(`${world.options.seed} ${what}`);
    const web = new Web(world, { routes: ROUTES, hasGateway: false });
    this.chance = createRandom('community');
    this.users = Array.from(
      { length: size },
      (_, index) => new Researcher(`user${index + 1}`, world, web, createRandom(`user ${index}`)),
    );
    this.analyses = new Analyses(world, createRandom('analyses'));
    this.placement = new Placement(world, this.users, institutions);
    this.rights = new Rights(world, createRandom('rights'));
    this.sharing = new Sharing(world, this.users, this.placement, createRandom('sharing'));
  }

  /** Signs up the first users and sets up their institutions. */
  async found(): Promise<void> {
    const { world, chance } = this;
    const early = this.users.slice(0, Math.ceil(this.users.length * EARLY_SHARE));
    await world.pass(PROPAGATION_MS);
    // Sign users up in pairs, so that institutions also have users who are not administrators.
    const nodes = early.map(() => chance.pick(world.nodes));
    for (const [index, user] of early.entries()) await world.until(user.getReady(nodes[Math.floor(index / 2)]));
    for (const name of new Set(early.map(({ institution }) => institution))) {
      await world.until(this.rights.found(early.filter(({ institution }) => institution === name)));
    }
    await world.until(this.placement.restrictSome(chance));
    for (const user of early) await world.until(user.uploadAnywhere());
    await world.pass(PROPAGATION_MS);
  }

  act(user: Researcher): Promise<void> {
    if (!user.isReady) return user.act(() => user.getReady());
    const draw = this.chance.float();
    if (draw < 0.4) return user.act();
    const activity = draw < 0.72 ? this.analyses : draw < 0.9 ? this.sharing : this.rights;
    return user.act(() => activity.act(user));
  }

  /** Checks all per-user invariants. The network must have settled. */
  async check(): Promise<void> {
    await this.world.until(Promise.all(this.users.map((user) => this.checkUser(user))));
    this.placement.check();
  }

  private async checkUser(user: Researcher): Promise<void> {
    const { world } = this;
    const activities: Activity[] = [this.analyses, this.sharing, this.rights];
    const checks = USER_CHECKS.map((check) => () => check(world, user));
    if (user.isReady) checks.push(...activities.map((activity) => () => activity.check(user)), () => user.checkWrite());
    for (const check of checks) {
      const served = check().catch((error: unknown) => {
        if (!(error instanceof Gone) && !isDomainError(error)) throw error;
        throw new Broken('everybody is served', `${user.name} got the error: ${error.message}`);
      });
      await world.watch.checking(served);
    }
  }
}
