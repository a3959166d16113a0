/**
 * Users share a history with one reader and later unshare it. Ten seconds after a change is replicated, the reader's
 * node must apply it or return 503. Before that, the change may exist only on an unreachable node. Readers also import
 * the history without reading its files.
 */
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../protocol/log/namespaces.js';
import { InvariantViolation } from '../checks.js';
import { SimUnavailableError } from '../machine.js';
import type { NodeMachine } from '../node-machine.js';
import type { SimRandom } from '../random.js';
import type { SimResearcher } from '../researcher.js';
import { requireSuccessBody } from '../web.js';
import type { SimCluster } from '../world.js';
import type { SimUserActivity } from './activity.js';
import type { PlacementRuleChecker } from './placement.js';

const FRESH_MS = 10_000;
const POLL_MS = 1000;
const READS_MAX = 3;

interface Share {
  owner: SimResearcher;
  reader: SimResearcher;
  history: string;
  isImported?: boolean;
  /** The last sharing change. Undefined while its request has no response. */
  change?: { isShared: boolean; replicatedAt?: number };
}

export class SharingActivity implements SimUserActivity {
  private readonly shares: Share[] = [];

  constructor(
    private readonly world: SimCluster,
    private readonly users: readonly SimResearcher[],
    private readonly placement: Pick<PlacementRuleChecker, 'allows'>,
    private readonly chance: SimRandom,
  ) {}

  async act(user: SimResearcher): Promise<void> {
    const { chance, shares } = this;
    for (const share of shares.filter(({ reader }) => reader === user).slice(-READS_MAX)) await this.read(share, false);
    const offered = shares.find(({ reader, change, isImported }) => reader === user && change?.isShared && !isImported);
    if (offered !== undefined) await this.importHistory(offered);
    if (chance.is(0.5)) await this.changeOne(user);
  }

  private async importHistory(share: Share): Promise<void> {
    const { owner, reader, history } = share;
    share.isImported = true;
    const texts = owner.listTexts();
    const { id } = requireSuccessBody(await reader.call('POST', '/api/histories', { history_id: history }));
    await reader.noteCopies(id, texts);
  }

  /** Shares or unshares one history. The returned function waits for propagation, then checks the reader's access. */
  async changeOne(user: SimResearcher): Promise<(() => Promise<void>) | undefined> {
    const open = this.shares.find(
      ({ owner, change }) => owner === user && change?.isShared && change.replicatedAt !== undefined,
    );
    const share = open !== undefined && this.chance.is(0.6) ? open : await this.prepare(user);
    if (share === undefined) return undefined;
    await this.change(share, share !== open);
    return async () => {
      await this.world.time.sleep(FRESH_MS);
      await this.read(share, false);
    };
  }

  async check(user: SimResearcher): Promise<void> {
    for (const share of this.shares) if (share.reader === user) await this.read(share, true);
  }

  private async prepare(owner: SimResearcher): Promise<Share | undefined> {
    // Exclude administrators, who can also read unshared histories.
    const reader = this.chance.pick(this.users.filter((other) => other !== owner && other.isReady && !other.isAdmin));
    if (reader === undefined) return undefined;
    const { id } = requireSuccessBody(await owner.call('POST', '/api/histories', { name: `for ${reader.name}` }));
    await owner.upload(id);
    const share = { owner, reader, history: id };
    this.shares.push(share);
    return share;
  }

  private async change(share: Share, isShared: boolean): Promise<void> {
    const { time, trace } = this.world;
    const { owner, reader, history } = share;
    share.change = undefined;
    const response = await owner.call('PUT', `/api/histories/${history}/share_with_users`, {
      user_ids: isShared ? [reader.email] : [],
    });
    // Galaxy reports a reader that it cannot find with status 200.
    const [error] = requireSuccessBody<{ errors?: string[] }>(response).errors ?? [];
    if (error !== undefined) throw new SimUnavailableError(error);
    const row = (await owner.lastRowAt(response.node)) ?? '';
    const change: Share['change'] = { isShared };
    share.change = change;
    trace.step(`${owner.name} ${isShared ? 'shares' : 'unshares'} history ${history} with ${reader.name}`);
    const cancel = time.every(POLL_MS, () => {
      if (!this.isReplicated(owner, response.node, row)) return;
      change.replicatedAt = time.now;
      cancel();
    });
  }

  /** Whether the writer has no change at risk, and every node that serves the owner has the entry. */
  private isReplicated({ account = '' }: SimResearcher, writer: NodeMachine, row: string): boolean {
    if (!writer.isServing || writer.parts.replication.status().logAtRisk > 0) return false;
    const homes = this.world.nodes.filter((node) => node.isHomeOf(account));
    return homes.length > 0 && homes.every((node) => node.hasRow(ACCOUNT_LOG_DB_NAMESPACES.entry, row));
  }

  private async read(share: Share, isSettled: boolean): Promise<void> {
    const { time, watch } = this.world;
    const { owner, reader, history, change } = share;
    const isDue = isSettled || time.now >= (change?.replicatedAt ?? time.now) + FRESH_MS;
    const result = await reader.call('GET', `/api/histories/${history}`);
    const { status, body, node } = result;
    if (!isDue || change === undefined || change !== share.change) return;
    const mayRead = this.placement.allows(owner, node) === true && (!owner.isLocalOnly || reader.isLocalOnly);
    if (status === 503 && !(isSettled && mayRead)) return;
    const isDenied = status === 403 || status === 404 || (await reader.isAnsweredAsUnknown(result, history));
    if (change.isShared ? status === 200 || (isDenied && !mayRead) : isDenied) return;
    const what = `history ${history} of ${owner.name} is ${change.isShared ? '' : 'no longer '}shared with ${reader.name}`;
    const response = `${node.name} responds ${status} ${status === 200 ? '' : JSON.stringify(body)}`;
    watch.report(new InvariantViolation('sharing is right at every node', `${what}, and ${response}`, [node.name]));
  }
}
