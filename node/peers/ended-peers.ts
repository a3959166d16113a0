/**
 * Tells the coordinator how other members' processes have ended. A node that stops while the coordinator is down can
 * announce that only to the members, and the coordinator would otherwise take it for a crash.
 */
import { HEARTBEAT_ENDED_MEMBERS_MAX } from '../../protocol/calls/register.js';
import type { FailureDetectionService } from './detection.js';
import type { KnownMemberNodes } from './peer-book.js';

export interface EndedPeerReporterDeps {
  detection: Pick<FailureDetectionService, 'get' | 'getSignedAnnouncement' | 'onChange'>;
  peers: Pick<KnownMemberNodes, 'getReportedStatus'>;
}

export class EndedPeerReporter {
  /** The members that the failure detector considers gone, and whether this registration has reported each. */
  private readonly ended = new Map<string, { isReported: boolean }>();

  constructor(private readonly deps: EndedPeerReporterDeps) {
    deps.detection.onChange((peer) => this.noteChange(peer));
  }

  private noteChange(peer: string): void {
    const liveness = this.deps.detection.get(peer)?.liveness;
    if (liveness === 'dead' || liveness === 'left') this.ended.set(peer, { isReported: false });
    else this.ended.delete(peer);
  }

  /** Call at each registration, because a restored coordinator or its standby lacks the earlier reports. */
  reportAgain(): void {
    for (const entry of this.ended.values()) entry.isReported = false;
  }

  /** Returns their last announcements for the next heartbeat, or undefined if there are none. */
  takeReports(): string[] | undefined {
    const reports: string[] = [];
    for (const [peer, entry] of this.ended) {
      if (reports.length === HEARTBEAT_ENDED_MEMBERS_MAX) break;
      const reported = entry.isReported ? undefined : this.deps.peers.getReportedStatus(peer);
      const signed = reported && this.deps.detection.getSignedAnnouncement(peer);
      // The coordinator ignores a report while it still hears the member, or takes it for drained.
      if (reported === undefined || signed === undefined || reported.routable || reported.state === 'drained') continue;
      entry.isReported = true;
      const isKnown = reported.isStopped && signed.announcement.boot <= (reported.boot ?? 0);
      if (!isKnown) reports.push(signed.token);
    }
    return reports.length === 0 ? undefined : reports;
  }
}
