/**
 * Verifies data during a game day (a failure drill). Before the fault it samples the node's accounts and files and
 * records their copies; afterwards it queries the holders again. It never relies on a node's own health report.
 */
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { COORDINATOR_STORAGE_FAILURE_DOMAIN } from '../../protocol/trust/credential.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { HolderContentQueries } from '../drains/holder-verifier.js';
import { versionVectorCovers } from '../drains/receipts.js';
import type { MemberNodeRegistry } from '../members/registry.js';

const ACCOUNTS_MAX = 100;
const FILES_MAX = 2000;
const QUERY_CONCURRENCY = 8;

export interface GameDayDataAuditDeps {
  registry: Pick<MemberNodeRegistry, 'list' | 'get'>;
  directory: Pick<CoordinatorAccountDirectory, 'homedAt' | 'homeOf'>;
  queries: Pick<HolderContentQueries, 'held' | 'vector'>;
  /** Yields each blob that the repository knows to be referenced, with the accounts that reference it. */
  needed: () => AsyncIterable<{ blob: string; neededBy: ReadonlySet<string> }>;
  /** The PeerId of the repository. */
  repository: string;
}

type Vector = Readonly<Record<string, number>>;

export class GameDayDataAudit {
  /** Account → the version vector of its log in the repository before the failure drill. */
  readonly accounts = new Map<string, Vector>();
  /** File → an account that needs it, and its number of copies outside that account's home before the failure drill. */
  readonly files = new Map<string, { account: string; copies: number }>();
  private readonly limit = new Semaphore(QUERY_CONCURRENCY);

  constructor(
    private readonly deps: GameDayDataAuditDeps,
    private readonly options: { node: string; copies: number },
  ) {}

  async note(signal: AbortSignal): Promise<void> {
    const { directory, queries, needed, repository } = this.deps;
    const { node } = this.options;
    for await (const account of directory.homedAt(node)) {
      this.accounts.set(account, await queries.vector(repository, account, signal));
      if (this.accounts.size >= ACCOUNTS_MAX) break;
    }
    const owners = new Map<string, string>();
    for await (const { blob, neededBy } of needed()) {
      owners.set(blob, [...neededBy][0] ?? '');
      if (owners.size >= FILES_MAX) break;
    }
    const onNode = [...(await queries.held(node, [...owners.keys()], signal))];
    for (const [id, holders] of await this.holdersOf(onNode, signal)) {
      const account = owners.get(id) ?? '';
      if (holders.some(({ peerId }) => peerId !== node))
        this.files.set(id, { account, copies: this.copiesAt(holders, account) });
    }
  }

  /**
   * Counts the sampled files that no other holder has (`lost`), and those with fewer copies than before that could have
   * more (`short`).
   */
  async lookAtFiles(signal: AbortSignal): Promise<{ lost: number; short: number }> {
    const { node, copies } = this.options;
    const all = this.holders();
    const counts = { lost: 0, short: 0 };
    for (const [id, holders] of await this.holdersOf([...this.files.keys()], signal)) {
      if (holders.every(({ peerId }) => peerId === node)) counts.lost += 1;
      const { account = '', copies: before = 0 } = this.files.get(id) ?? {};
      if (this.copiesAt(holders, account) < Math.min(copies, before, this.copiesAt(all, account))) counts.short += 1;
    }
    return counts;
  }

  /**
   * Counts the sampled accounts that do not yet have a new home with all the log entries recorded before the failure
   * drill.
   */
  lackingLogs(signal: AbortSignal): Promise<number> {
    return this.countFailing(async (account, home, noted) => {
      return (
        home !== this.options.node && versionVectorCovers(await this.deps.queries.vector(home, account, signal), noted)
      );
    });
  }

  /** Counts the sampled accounts whose home lacks entries that the failed node has. */
  unmerged(signal: AbortSignal): Promise<number> {
    const { queries } = this.deps;
    return this.countFailing(async (account, home) => {
      const onNode = await queries.vector(this.options.node, account, signal);
      return versionVectorCovers(await queries.vector(home, account, signal), onNode);
    });
  }

  /** Counts the sampled accounts that fail a check. A failed query counts as a failure. */
  private async countFailing(
    passes: (account: string, home: string, noted: Vector) => Promise<boolean>,
  ): Promise<number> {
    const results = await Promise.all(
      [...this.accounts].map(([account, noted]) =>
        this.limit.run(() => passes(account, this.deps.directory.homeOf(account) ?? '', noted)).catch(() => false),
      ),
    );
    return results.filter((passed) => !passed).length;
  }

  /** Counts copies as nodes do: one per failure domain, excluding that of the account's home. */
  private copiesAt(holders: readonly Holder[], account: string): number {
    const home = this.deps.registry.get(this.deps.directory.homeOf(account) ?? '')?.record.name;
    return new Set(holders.map(({ domain }) => domain).filter((domain) => domain !== home)).size;
  }

  private holders(): Holder[] {
    const nodes = this.deps.registry.list().filter(({ routable }) => routable);
    return [
      { peerId: this.deps.repository, domain: COORDINATOR_STORAGE_FAILURE_DOMAIN },
      ...nodes.map(({ record }) => ({ peerId: record.peerId, domain: record.name })),
    ];
  }

  /** Returns the holders of each file. Unresponsive holders are left out. */
  private async holdersOf(ids: readonly string[], signal: AbortSignal): Promise<Map<string, Holder[]>> {
    const found = new Map(ids.map((id): [string, Holder[]] => [id, []]));
    await Promise.all(
      this.holders().map(async (holder) => {
        const held = await this.limit.run(() => this.deps.queries.held(holder.peerId, ids, signal)).catch(() => []);
        for (const id of held) found.get(id)?.push(holder);
      }),
    );
    return found;
  }
}

interface Holder {
  peerId: string;
  domain: string;
}
