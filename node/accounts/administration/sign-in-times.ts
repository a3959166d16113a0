/** Tells administrators when their users last signed in, from the audit logs of this node and of each user's home. */
import { homeNodeAccountCalls } from '../../../protocol/calls/account.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { AuditLog } from '../audit-log.js';
import type { HomeCalls } from '../home-calls.js';

export interface SignInTimesDeps {
  audit: Pick<AuditLog, 'find' | 'lastSeq'>;
  homeCalls: Pick<HomeCalls, 'serve'>;
}

export class SignInTimes {
  private readonly times = new Map<string, number>();
  private readUntilSeq = 0;
  private reading: Promise<unknown> = Promise.resolve();
  private readonly askHome: (request: { account: string }) => Promise<{ at: number | null }>;

  constructor(private readonly deps: SignInTimesDeps) {
    this.askHome = deps.homeCalls.serve(homeNodeAccountCalls.lastSignIn, async ({ account }) => ({
      at: (await this.listLocal()).get(account) ?? null,
    }));
  }

  /** Returns the times that this node has recorded, by account. */
  async listLocal(): Promise<ReadonlyMap<string, number>> {
    const read = () => this.readNewEvents();
    this.reading = this.reading.then(read, read);
    await this.reading;
    return this.times;
  }

  /** Returns null if no sign-in is recorded, and `unknown` if the user's home does not tell. */
  async find(account: string): Promise<number | null | 'unknown'> {
    try {
      const { at } = await this.askHome({ account });
      return Math.max(at ?? 0, this.times.get(account) ?? 0) || null;
    } catch (error) {
      if (!isDomainError(error)) throw error;
      return 'unknown';
    }
  }

  private async readNewEvents(): Promise<void> {
    const { audit } = this.deps;
    const { lastSeq } = audit;
    if (lastSeq === this.readUntilSeq) return;
    const events = await audit.find({ types: ['sign-in', 'sign-up'], limit: lastSeq - this.readUntilSeq });
    for (const { type, actor, owner, at, details } of events) {
      // A registration signs its user in, unless an administrator has made it.
      const account = type === 'sign-in' ? actor : details?.by === 'admin' ? undefined : owner;
      if (account !== undefined && at > (this.times.get(account) ?? 0)) this.times.set(account, at);
    }
    this.readUntilSeq = lastSeq;
  }
}
