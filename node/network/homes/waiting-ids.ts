/**
 * Decides whether an unknown id may belong to an item that exists only on an unreachable node. It uses only the id and
 * the caller's own account, so it reveals nothing about other users' items.
 */
import { ACCOUNT_RECORD_KIND_DEFINITIONS } from '../../../protocol/account/kinds.js';
import type { AccountRecordKind, AccountView } from '../../../protocol/account/records.js';
import type { PeerStatus } from '../../../protocol/calls/register.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { entityIdSchema, getNodeNumberFromId } from '../../../protocol/wire/ids.js';
import { describeOtherNode } from '../node-names.js';
import { accountHomeErrors } from './home-errors.js';
import type { StrandedAccountChangesTracker } from './stranded-changes.js';

/**
 * Matches the item types whose ids can be hashes (`deriveEntityId`), which do not identify the node that created them.
 */
const DERIVED = /dataset|collection|job|invocation/;

export class UnreachableNodeItemDetector {
  /**
   * The previous home of each account. Stored separately, because the log names a former home only if some of its
   * entries have arrived.
   */
  private readonly cameFrom = new Map<string, string>();

  constructor(
    private readonly deps: {
      self: string;
      log: Pick<AccountLog, 'writingNodes'>;
      waiting: Pick<StrandedAccountChangesTracker, 'of'>;
      peers: { status(peer: string): PeerStatus | undefined; nameOf(peer: string): string; domain?: string };
      /** Returns the PeerId of the member with the given node number. */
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
    if (
      id === undefined ||
      (Object.keys(ACCOUNT_RECORD_KIND_DEFINITIONS) as AccountRecordKind[]).some((kind) => view.get(kind, id))
    )
      return error;
    const node = await this.findLikelyNode(view.account, id, DERIVED.test(`${error.code} ${error.data.what}`));
    return node === undefined
      ? error
      : accountHomeErrors('waits-elsewhere', { id, node: describeOtherNode(node, this.deps.peers.domain) });
  }

  private async findLikelyNode(account: string, id: string, mayBeDerived: boolean): Promise<string | undefined> {
    const { self, log, waiting, peers, member } = this.deps;
    const creator = member(getNodeNumberFromId(id));
    if (creator === self || (creator === undefined && !mayBeDerived)) return undefined;
    const announced = waiting.of(account).flatMap(({ name, isRevoked }) => (isRevoked ? [] : name));
    const formerHomes = [this.cameFrom.get(account) ?? [], (await log.writingNodes?.(account)) ?? []].flat();
    // A partitioned node could not report its last entries, so also consider former homes that are not responding.
    const silent = formerHomes.filter((peer) => peer !== self && isSilent(peers.status(peer)));
    if (creator === undefined) return announced[0] ?? (silent[0] && peers.nameOf(silent[0]));
    const name = peers.nameOf(creator);
    return silent.includes(creator) || announced.includes(name) ? name : undefined;
  }
}

/**
 * Whether a node is unexpectedly unreachable. Drained and away nodes have handed their entries over, and revoked ones
 * never return.
 */
function isSilent(status: PeerStatus | undefined): boolean {
  if (status === undefined || status.routable || status.awayUntil !== undefined) return false;
  return status.state !== 'drained' && status.state !== 'revoked';
}
