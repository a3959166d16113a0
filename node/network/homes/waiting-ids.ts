/**
 * Tells whether an id that is unknown here may wait at an absent node. The decision uses only the id and the caller's own
 * account, so it reveals nothing about the items of others.
 */
import { KINDS } from '../../../protocol/account/kinds.js';
import type { AccountView, RecordKind } from '../../../protocol/account/records.js';
import type { PeerStatus } from '../../../protocol/calls/register.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { entityIdSchema, nodeNumberOf } from '../../../protocol/wire/ids.js';
import { homeErrors } from './home-errors.js';
import type { Waiting } from './waiting.js';

/** The ids of these things can be hashes (`derivedId`), which do not name the node that made them. */
const DERIVED = /dataset|collection|job|invocation/;

export class WaitingIds {
  /** The home that each account came from. Its log does not name a home whose entries have all stayed behind. */
  private readonly cameFrom = new Map<string, string>();

  constructor(
    private readonly deps: {
      self: string;
      log: Pick<AccountLog, 'writingNodes'>;
      waiting: Pick<Waiting, 'of'>;
      peers: { status(peer: string): PeerStatus | undefined; nameOf(peer: string): string };
      /** The PeerId of the member with this number. */
      member: (node: number) => string | undefined;
    },
  ) {}

  arrives(account: string, from: string): void {
    if (from !== this.deps.self) this.cameFrom.set(account, from);
  }

  left(account: string): void {
    this.cameFrom.delete(account);
  }

  /** Returns `homes/waits-elsewhere` in place of a "not found" that may be wrong, and any other error unchanged. */
  async explain(error: unknown, view: AccountView): Promise<unknown> {
    if (!isDomainError(error) || error.kind !== 'not-found') return error;
    const id = entityIdSchema.safeParse(error.data.id ?? error.data.job).data;
    if (id === undefined || (Object.keys(KINDS) as RecordKind[]).some((kind) => view.get(kind, id))) return error;
    const node = await this.nodeWith(view.account, id, DERIVED.test(`${error.code} ${error.data.what}`));
    return node === undefined ? error : homeErrors('waits-elsewhere', { id, node });
  }

  private async nodeWith(account: string, id: string, mayBeDerived: boolean): Promise<string | undefined> {
    const { self, log, waiting, peers, member } = this.deps;
    const maker = member(nodeNumberOf(id));
    if (maker === self || (maker === undefined && !mayBeDerived)) return undefined;
    const announced = waiting.of(account).map(({ name }) => name);
    const formerHomes = [this.cameFrom.get(account) ?? [], (await log.writingNodes?.(account)) ?? []].flat();
    // A node that was cut off could not announce what it wrote.
    const silent = formerHomes.filter((peer) => peer !== self && isSilent(peers.status(peer)));
    if (maker === undefined) return announced[0] ?? (silent[0] && peers.nameOf(silent[0]));
    const name = peers.nameOf(maker);
    return silent.includes(maker) || announced.includes(name) ? name : undefined;
  }
}

/** A node that drained or announced its absence has handed its entries over, and a revoked node never returns. */
function isSilent(status: PeerStatus | undefined): boolean {
  if (status === undefined || status.routable || status.awayUntil !== undefined) return false;
  return status.state !== 'drained' && status.state !== 'revoked';
}
