/**
 * What a game day asks the holders. Before the fault it notes some accounts of the node and some files that the node holds, with
 * what others have of them. Afterwards it asks again. Nothing here takes a node's word that it is well.
 */
import { Limit } from '../../protocol/runtime/waiting/limit.js';
import { REPOSITORY_DOMAIN } from '../../protocol/trust/credential.js';
import type { Directory } from '../directory/directory.js';
import type { HolderQueries } from '../drains/holder-questions.js';
import { covers } from '../drains/receipts.js';
import type { Registry } from '../members/registry.js';

const ACCOUNTS_MAX = 100;
const FILES_MAX = 2000;
const QUESTIONS_AT_ONCE = 8;

export interface AuditDeps {
  registry: Pick<Registry, 'list' | 'get'>;
  directory: Pick<Directory, 'homedAt' | 'homeOf'>;
  queries: Pick<HolderQueries, 'held' | 'vector'>;
  /** The files that accounts need, as the repository knows them. */
  needed: () => AsyncIterable<{ blob: string; neededBy: ReadonlySet<string> }>;
  /** The PeerId under which the repository answers. */
  repository: string;
}

type Vector = Readonly<Record<string, number>>;

export class Audit {
  /** Account → its log as far as the repository had it. */
  readonly accounts = new Map<string, Vector>();
  /** File → an account that needs it, and how many copies it had beside that account's home. */
  readonly files = new Map<string, { account: string; copies: number }>();
  private readonly limit = new Limit(QUESTIONS_AT_ONCE);

  constructor(
    private readonly deps: AuditDeps,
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
    const there = [...(await queries.held(node, [...owners.keys()], signal))];
    for (const [id, holders] of await this.holdersOf(there, signal)) {
      const account = owners.get(id) ?? '';
      if (holders.some(({ peerId }) => peerId !== node))
        this.files.set(id, { account, copies: this.copiesAt(holders, account) });
    }
  }

  /** `lost`: files that nobody but the node has. `short`: files with fewer copies than they had and the network can hold. */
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

  /** How many accounts have no other home that has their log as it was noted. */
  lackingLogs(signal: AbortSignal): Promise<number> {
    return this.countFailing(async (account, home, noted) => {
      return home !== this.options.node && covers(await this.deps.queries.vector(home, account, signal), noted);
    });
  }

  /** How many accounts have entries at the node that their home lacks. */
  unmerged(signal: AbortSignal): Promise<number> {
    const { queries } = this.deps;
    return this.countFailing(async (account, home) => {
      const there = await queries.vector(this.options.node, account, signal);
      return covers(await queries.vector(home, account, signal), there);
    });
  }

  /** An account about which nobody answers counts as failing. */
  private async countFailing(
    isWell: (account: string, home: string, noted: Vector) => Promise<boolean>,
  ): Promise<number> {
    const answers = await Promise.all(
      [...this.accounts].map(([account, noted]) =>
        this.limit.run(() => isWell(account, this.deps.directory.homeOf(account) ?? '', noted)).catch(() => false),
      ),
    );
    return answers.filter((answer) => !answer).length;
  }

  /** Nodes count their copies so: one for each institution, and none for the home. */
  private copiesAt(holders: readonly Holder[], account: string): number {
    const home = this.deps.registry.get(this.deps.directory.homeOf(account) ?? '')?.record.name;
    return new Set(holders.map(({ domain }) => domain).filter((domain) => domain !== home)).size;
  }

  private holders(): Holder[] {
    const nodes = this.deps.registry.list().filter(({ routable }) => routable);
    return [
      { peerId: this.deps.repository, domain: REPOSITORY_DOMAIN },
      ...nodes.map(({ record }) => ({ peerId: record.peerId, domain: record.name })),
    ];
  }

  /** A holder that does not answer holds nothing. */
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
