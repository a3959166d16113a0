/**
 * The calls between nodes, over `/galaxy/handover/1`, about jobs whose account has moved: delivering outcomes,
 * reporting abandoned jobs, and querying job status.
 */
import type { JobOutcome } from '../../protocol/account/entries.js';
import { gaveUpCall, jobWordsCall } from '../../protocol/calls/job-words.js';
import { outcomeCall } from '../../protocol/calls/outcome.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { answer, call, serveCalls } from '../../protocol/wire/rpc.js';
import type { AcrossHomes } from '../jobs/handover/across-homes.js';
import type { HomeLine } from '../jobs/handover/outbox.js';
import type { ElsewhereJob, JobWord } from '../jobs/handover/remote-runs.js';

export class JobCalls implements HomeLine {
  constructor(
    private readonly deps: {
      host: Pick<Host, 'handle' | 'openStream'>;
      across: Pick<AcrossHomes, 'acceptOutcome' | 'acceptGaveUp' | 'wordsOn'>;
      /** Returns the PeerId of the account's home node. Rejects or returns undefined if it is unknown. */
      homeOf: (account: string) => Promise<string | undefined>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  async serve(): Promise<void> {
    const { across } = this.deps;
    await serveCalls(this.deps, 'handover', [
      answer(outcomeCall, async ({ account, outcome }, { peer, signal }) => {
        await across.acceptOutcome(account, outcome, peer, signal);
        return {};
      }),
      answer(gaveUpCall, async ({ account, job, reason }, { peer }) => {
        await across.acceptGaveUp(account, job, peer, withoutControlCharacters(reason));
        return {};
      }),
      answer(jobWordsCall, async ({ jobs }) => {
        const words = new Map<string, ReadonlyMap<string, JobWord>>();
        for (const account of new Set(jobs.map((item) => item.account))) {
          const ids = jobs.filter((item) => item.account === account).map(({ job }) => job);
          words.set(account, await across.wordsOn(account, ids));
        }
        return { words: jobs.map(({ account, job }) => words.get(account)?.get(job) ?? 'unknown') };
      }),
    ]);
  }

  async deliver(account: string, outcome: JobOutcome, signal: AbortSignal): Promise<void> {
    await call(this.deps.host, await this.home(account), outcomeCall, { account, outcome }, signal);
  }

  async gaveUp(account: string, job: string, reason: string, signal: AbortSignal): Promise<void> {
    await call(this.deps.host, await this.home(account), gaveUpCall, { account, job, reason }, signal);
  }

  async ask(peer: string, jobs: readonly ElsewhereJob[], signal: AbortSignal): Promise<Map<string, JobWord>> {
    const queried = jobs.map(({ account, job }) => ({ account, job }));
    const { words } = await call(this.deps.host, peer, jobWordsCall, { jobs: queried }, signal);
    return new Map(jobs.flatMap(({ job }, index) => (words[index] ? [[job, words[index]] as const] : [])));
  }

  private async home(account: string): Promise<string> {
    const home = await this.deps.homeOf(account);
    if (home === undefined) throw new Error(`the home node of account ${account} is unknown`);
    return home;
  }
}
