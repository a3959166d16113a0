/** The users of a random simulation, and the choice of each user's next action. */
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { SimUserActivity } from './activities/activity.js';
import { AnalysisActivity } from './activities/analyses.js';
import { PlacementRuleChecker } from './activities/placement.js';
import { PermissionsActivity } from './activities/rights.js';
import { SharingActivity } from './activities/sharing.js';
import { InvariantViolation, PER_USER_INVARIANT_CHECKS } from './checks.js';
import { FILE_INVARIANT_CHECKS } from './file-checks.js';
import type { RandomInstitutions } from './institutions.js';
import { SimUnavailableError } from './machine.js';
import { SimRandom } from './random.js';
import { SimResearcher } from './researcher.js';
import { SimHttpServers } from './web.js';
import type { SimCluster } from './world.js';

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

export class SimUserPopulation {
  readonly users: readonly SimResearcher[];
  readonly analyses: AnalysisActivity;
  readonly placement: PlacementRuleChecker;
  readonly sharing: SharingActivity;
  private readonly rights: PermissionsActivity;
  private readonly chance: SimRandom;

  /** Must be constructed before the simulated machines start. */
  constructor(
    private readonly world: SimCluster,
    institutions: RandomInstitutions,
    size: number,
  ) {
    const createRandom = (what: string) => new SimRandom(`${world.options.seed} ${what}`);
    const web = new SimHttpServers(world, { routes: ROUTES, hasGateway: false });
    this.chance = createRandom('community');
    this.users = Array.from(
      { length: size },
      (_, index) => new SimResearcher(`user${index + 1}`, world, web, createRandom(`user ${index}`)),
    );
    this.analyses = new AnalysisActivity(world, createRandom('analyses'));
    this.placement = new PlacementRuleChecker(world, this.users, institutions);
    this.rights = new PermissionsActivity(world, createRandom('rights'));
    this.sharing = new SharingActivity(world, this.users, this.placement, createRandom('sharing'));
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

  act(user: SimResearcher): Promise<void> {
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

  private async checkUser(user: SimResearcher): Promise<void> {
    const { world } = this;
    const activities: SimUserActivity[] = [this.analyses, this.sharing, this.rights];
    const checks = [...FILE_INVARIANT_CHECKS, ...PER_USER_INVARIANT_CHECKS].map((check) => () => check(world, user));
    if (user.isReady) checks.push(...activities.map((activity) => () => activity.check(user)), () => user.checkWrite());
    for (const check of checks) {
      const served = check().catch((error: unknown) => {
        if (!(error instanceof SimUnavailableError) && !isDomainError(error)) throw error;
        throw new InvariantViolation('everybody is served', `${user.name} got the error: ${error.message}`);
      });
      await world.watch.checking(served);
    }
  }
}
