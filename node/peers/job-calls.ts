/**
 * The calls between nodes, over `/galaxy/handover/1`, about jobs whose account has moved: delivering outcomes,
 * reporting abandoned jobs, and querying job status.
 */
import type { JobOutcome } from '../../protocol/account/entries.js';
import { jobAbandonedCall, jobStatusCall } from '../../protocol/calls/job-status.js';
import { reportJobOutcomeCall } from '../../protocol/calls/outcome.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { callPeer, defineRpcHandler, type RpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type { MovedAccountJobHandover } from '../jobs/handover/job-handover.js';
import type { HomeNodeJobReportClient } from '../jobs/handover/outbox.js';
import type { RemoteJobStatus } from '../jobs/handover/remote-runs.js';
import type { RemoteJob } from '../jobs/queue/tracked.js';

export class JobHandoverRpcEndpoint implements HomeNodeJobReportClient {
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'handle' | 'openStream'>;
      across: Pick<MovedAccountJobHandover, 'acceptOutcome' | 'acceptGaveUp' | 'wordsOn'>;
      /** Returns the PeerId of the account's home node. Rejects or returns undefined if it is unknown. */
      homeOf: (account: string) => Promise<string | undefined>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  /** Serves the job calls, together with the `others` of the same protocol. */
  async serve(others: readonly RpcHandler[] = []): Promise<void> {
    const { across } = this.deps;
    await serveCalls(
      this.deps,
      'handover',
      [
        ...others,
        defineRpcHandler(reportJobOutcomeCall, async ({ account, outcome }, { peer, signal }) => {
          await across.acceptOutcome(account, outcome, peer, signal);
          return {};
        }),
        defineRpcHandler(jobAbandonedCall, async ({ account, job, reason }, { peer }) => {
          await across.acceptGaveUp(account, job, peer, withoutControlCharacters(reason));
          return {};
        }),
        defineRpcHandler(jobStatusCall, async ({ jobs }) => {
          const words = new Map<string, ReadonlyMap<string, RemoteJobStatus>>();
          for (const account of new Set(jobs.map((item) => item.account))) {
            const ids = jobs.filter((item) => item.account === account).map(({ job }) => job);
            words.set(account, await across.wordsOn(account, ids));
          }
          return { words: jobs.map(({ account, job }) => words.get(account)?.get(job) ?? 'unknown') };
        }),
      ],
      () => true,
    );
  }

  async deliver(account: string, outcome: JobOutcome, signal: AbortSignal): Promise<void> {
    await callPeer(this.deps.host, await this.home(account), reportJobOutcomeCall, { account, outcome }, signal);
  }

  async gaveUp(account: string, job: string, reason: string, signal: AbortSignal): Promise<void> {
    await callPeer(this.deps.host, await this.home(account), jobAbandonedCall, { account, job, reason }, signal);
  }

  async ask(peer: string, jobs: readonly RemoteJob[], signal: AbortSignal): Promise<Map<string, RemoteJobStatus>> {
    const queried = jobs.map(({ account, job }) => ({ account, job }));
    const { words } = await callPeer(this.deps.host, peer, jobStatusCall, { jobs: queried }, signal);
    return new Map(jobs.flatMap(({ job }, index) => (words[index] ? [[job, words[index]] as const] : [])));
  }

  private async home(account: string): Promise<string> {
    const home = await this.deps.homeOf(account);
    if (home === undefined) throw new Error(`the home node of account ${account} is unknown`);
    return home;
  }
}
