/** Selects the peers that may take a job, and asks them for a free slot. */

import type { JobRecord } from '../../../protocol/account/records.js';
import {
  type JobResources,
  type JobSlotAvailabilityRequest,
  type JobSlotAvailabilityResponse,
  SLOT_REQUEST_FILES_MAX,
} from '../../../protocol/calls/lending.js';
import type { TrackedJob } from '../queue/tracked.js';
import { sumFileSizes } from '../rules/loan.js';
import { checkLenderEligibility, type JobOffloadDecisionInput, type JobSlotLenderCandidate } from './choice.js';
import type { JobPoolSide } from './job-side.js';
import { getLocalToolDigest, LENDER_TOOL_MISMATCH_MESSAGE } from './lendable.js';
import type { JobSlotLenderClient, OffloadedJobDispatcher } from './lent-jobs.js';
import type { JobLendingRejectionCache } from './refusals.js';
import { describeOtherVersions } from './same-programs.js';

export interface LenderSlotQueriesDeps {
  /** Returns why placement rules forbid running the account's jobs on the peer, if they do. */
  whyNotPlaced(account: string, peer: string): string | undefined;
  side: JobPoolSide;
  line: Pick<JobSlotLenderClient, 'slot'>;
  peers: { list(): JobSlotLenderCandidate[] };
  bytesPerSecond(peer?: string): number | undefined;
  refusals: JobLendingRejectionCache;
  lent: Pick<OffloadedJobDispatcher, 'getVolunteerConsent'>;
}

/** Maximum number of peers queried for a free slot for one job. */
export const QUERIED_PEERS_MAX = 4;
/** Maximum number of ineligible peers listed when explaining why a job was not offloaded. */
const LISTED_PEERS_MAX = 8;

/** Lists the largest files. The last of them stands for all the others too, so that the total stays right. */
function summariseFiles(files: JobSlotAvailabilityRequest['files']): JobSlotAvailabilityRequest['files'] {
  if (files.length <= SLOT_REQUEST_FILES_MAX) return files;
  const listed = files.toSorted((a, b) => b.size - a.size);
  const rest = listed.splice(SLOT_REQUEST_FILES_MAX - 1);
  return [...listed, { blob: rest[0]?.blob ?? '', size: sumFileSizes(rest) }];
}

export class LenderSlotQueries {
  constructor(
    private readonly deps: LenderSlotQueriesDeps,
    private readonly options: { maySendTo: readonly string[] | null },
  ) {}

  build(
    job: JobRecord,
    files: JobSlotAvailabilityRequest['files'],
    resources: JobResources | undefined,
  ): JobSlotAvailabilityRequest {
    const { tool, toolVersion, toolCode, references } = job;
    const { programs, toolbox } = this.deps.side;
    const versions = describeOtherVersions(programs, toolbox.tool(tool, toolVersion));
    return {
      ...('why' in versions ? {} : versions),
      tool,
      toolVersion,
      toolDigest: getLocalToolDigest(this.deps.side, job),
      toolCode,
      references,
      resources,
      files: summariseFiles(files),
    };
  }

  /** Splits the peers into those to query (most free slots first) and a sample of ineligible ones with reasons. */
  sortPeers(
    account: string,
    job: JobRecord,
    had: readonly string[],
    preferred: readonly string[] = [],
    peers = this.deps.peers.list(),
  ) {
    const open: JobSlotLenderCandidate[] = [];
    const closed: JobOffloadDecisionInput['peers'][number][] = [];
    for (const peer of peers) {
      const { peerId, name } = peer;
      const whyNot =
        checkLenderEligibility(peer, this.options.maySendTo, had.includes(peerId)) ??
        this.deps.whyNotPlaced(account, peerId) ??
        this.deps.side.cooldowns.whyNot(peerId, job.tool) ??
        this.deps.refusals.whyNot(peerId, job);
      if (whyNot === undefined) open.push(peer);
      else if (closed.length < LISTED_PEERS_MAX) closed.push({ peer: peerId, name, whyNot });
    }
    const rank = ({ peerId }: JobSlotLenderCandidate) => Number(preferred.includes(peerId));
    open.sort((a, b) => rank(b) - rank(a) || b.slots - b.running - (a.slots - a.running));
    return { open: open.slice(0, QUERIED_PEERS_MAX), closed };
  }

  async ask(
    item: TrackedJob,
    { peerId: peer, name, spareCores }: JobSlotLenderCandidate,
    query: JobSlotAvailabilityRequest,
    signal: AbortSignal,
  ) {
    const consent = spareCores ? await this.deps.lent.getVolunteerConsent(item, peer) : {};
    let response = await this.deps.line
      .slot(peer, { ...query, ...consent }, signal)
      .catch((error: unknown): JobSlotAvailabilityResponse => {
        signal.throwIfAborted();
        this.deps.side.logger.debug({ peer, err: error }, 'failed to query a peer for a free slot');
        return { refusal: { of: 'node', reason: 'it does not lend slots or did not respond' } };
      });
    // Reject a lender without a matching tool digest. If this node lacks the tool, any digest passes.
    if (
      !('refusal' in response) &&
      (response.toolDigest === undefined || response.toolDigest !== (query.toolDigest ?? response.toolDigest))
    ) {
      response = { refusal: { of: 'tool', reason: LENDER_TOOL_MISMATCH_MESSAGE } };
    }
    // An equal digest implies an equal release. Without one, a lender of 0.6.0 would run any version.
    if (!('refusal' in response) && query.toolDigest === undefined && !response.checksPrograms)
      response = { refusal: { of: 'tool', reason: 'its release does not check the versions of programs' } };
    if (!('refusal' in response)) {
      this.deps.refusals.forget(peer);
      return {
        peer,
        name,
        lackingBytes: response.lackingBytes,
        waitMs: response.waitMs,
        bytesPerSecond: this.deps.bytesPerSecond(peer),
      };
    }
    this.deps.refusals.remember(peer, query, response.refusal);
    return { peer, name, whyNot: response.refusal.reason, of: response.refusal.of };
  }
}
