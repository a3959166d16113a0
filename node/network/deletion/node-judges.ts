/**
 * Whether a blob of this node may be deleted. Accounts at home here are asked about in the own index; in a network the
 * coordinator is asked about all others, and whether every member has reported.
 */
import type { KeptBlob } from '../../../protocol/blobs/blob.js';
import type { Judges } from '../../../protocol/deletion/deletion.js';
import {
  type Circumstances,
  type JudgeClock,
  judge,
  type Verdict,
  withPastTimes,
} from '../../../protocol/deletion/verdict.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import type { Ledger } from '../replication/ledger.js';

/** Blobs that the ledger looks at in one go, while nothing else is noted there. */
const RELEASED_AT_ONCE = 200;

export interface NodeJudgesDeps {
  log: Pick<AccountLog, 'needs'>;
  leases: LeaseSource;
  /** The repository does not know what a local-only account needs, so each node of its institution judges by its own log. */
  isLocalOnly?: (account: string) => boolean;
  ledger: Pick<Ledger, 'tracked' | 'release'>;
  jobs: { busySince(): number | undefined };
  clock: JudgeClock;
  /** What the rest of the network says. Errors: it cannot be asked. */
  others: OtherJudge;
}

/** Nothing for those to which nobody else has a say. */
export type OtherJudge = (
  blobs: readonly KeptBlob[],
  holder: Pick<Circumstances, 'graceMs' | 'busySince'>,
  signal: AbortSignal,
) => Promise<Verdict[]>;

export class NodeJudges implements Judges {
  /** Since when this node counts on nobody's copy of what no account here needed then. Undefined: not since the start. */
  releasedAt: number | undefined;
  /** What `prepare` found needed, and `judge` need not look up again in this pass. */
  private readonly needed = new Set<string>();

  constructor(
    private readonly deps: NodeJudgesDeps,
    private readonly options: { graceMs: number },
  ) {}

  /** This node counts on nobody's copy any more of what its accounts do not need. */
  async prepare(signal: AbortSignal): Promise<void> {
    const at = this.deps.clock.now();
    const isNeeded = async (blob: string) => {
      const needed = await this.isNeeded(blob);
      if (needed) this.needed.add(blob);
      return needed;
    };
    this.needed.clear();
    let some: string[] = [];
    const release = async () => {
      signal.throwIfAborted();
      await this.deps.ledger.release(some, isNeeded);
      some = [];
    };
    for await (const [blob] of this.deps.ledger.tracked()) if (some.push(blob) >= RELEASED_AT_ONCE) await release();
    await release();
    this.releasedAt = at;
  }

  async judge(blobs: readonly KeptBlob[], signal: AbortSignal): Promise<Verdict[]> {
    const { log, jobs, clock, others } = this.deps;
    const busySince = jobs.busySince();
    const circumstances = { now: clock.now(), graceMs: this.options.graceMs, busySince, reports: [] };
    const verdicts: Verdict[] = [];
    for (const { blob, keptAt } of blobs) {
      if (this.needed.delete(blob)) {
        verdicts.push({ may: 'stay', because: 'needed' });
        continue;
      }
      const { neededBy, endedAt } = await log.needs.of(blob);
      verdicts.push(judge(withPastTimes({ isNeeded: this.isHome(neededBy), endedAt, keptAt }, clock), circumstances));
    }
    const free = blobs.filter((_, index) => verdicts[index]?.may === 'go').map((kept) => withPastTimes(kept, clock));
    const said = free.length === 0 ? [] : await others(free, circumstances, signal);
    return verdicts.map((verdict) => (verdict.may === 'go' ? (said.shift() ?? verdict) : verdict));
  }

  async mayGo({ blob }: KeptBlob): Promise<boolean> {
    return !(await this.isNeeded(blob));
  }

  /** Stops tracking the copies of those blobs that no account here needs. */
  async release(blobs: readonly string[]): Promise<void> {
    await this.deps.ledger.release(blobs, (blob) => this.isNeeded(blob));
  }

  async isNeeded(blob: string): Promise<boolean> {
    return this.isHome((await this.deps.log.needs.of(blob)).neededBy);
  }

  /** The log of an account at home elsewhere may be an old copy here, so its word does not count. */
  private isHome(accounts: ReadonlySet<string>): boolean {
    return [...accounts].some(
      (account) => this.deps.leases.current(account) !== undefined || this.deps.isLocalOnly?.(account),
    );
  }
}
