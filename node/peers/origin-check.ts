/**
 * Validates the epoch 0 entries that members push: only the node that created an account may have written them. Uses
 * local leases, and otherwise the directory. Positive results are cached and stay valid while the coordinator is down;
 * unchecked pushes then fail, and their senders retry.
 */
import { findSelfSignedLeaseProblem } from '../../protocol/log/origin.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import type { UserDirectoryAccount } from '../accounts/directory.js';

const VOUCHED_MAX = 10_000;

export class EpochZeroLogWriterValidator {
  private readonly vouched = new LruCache<string, true>(VOUCHED_MAX);

  constructor(
    private readonly deps: {
      known: (account: string) => string | undefined;
      directory: { byId(account: string): Promise<Pick<UserDirectoryAccount, 'origin'> | undefined> };
    },
  ) {}

  /**
   * Returns the reason to reject entries that `node` wrote for the account without a coordinator's lease (epoch 0), or
   * undefined to accept them.
   * @throws `directory/away`
   */
  async whyNot(pusher: string, { account, node }: { account: string; node: string }): Promise<string | undefined> {
    const origin = this.deps.known(account);
    if (origin !== undefined) return findSelfSignedLeaseProblem({ node, pusher }, { origin });
    const name = `${pusher}/${account}/${node}`;
    if (this.vouched.get(name)) return undefined;
    const known = await this.deps.directory.byId(account);
    const reason = findSelfSignedLeaseProblem({ node, pusher }, known);
    // Do not cache the result for an account that is not in the directory, because its creating node is not recorded
    // yet.
    if (reason !== undefined || known === undefined) return reason;
    this.vouched.set(name, true);
    return undefined;
  }
}
