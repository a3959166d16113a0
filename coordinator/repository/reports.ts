/**
 * Up to when each member has reported its log: no blob is deleted before everybody has who may refer to it. Memory only:
 * after a start of the coordinator a member counts as late until it is heard.
 */
import { inOrder, type Report } from '../../protocol/deletion/verdict.js';
import type { Registry } from '../members/registry.js';

export class Reports {
  private readonly written = new Map<string, { until: number; storeId: string }>();

  constructor(
    private readonly deps: {
      registry: Pick<Registry, 'rows'>;
      /** The repository's store: what was written into another one is not known here. */
      storeId: () => string;
      /** What a coordinator that lost its data cannot know. Without it nothing was lost. */
      doubts?: {
        /** It was made from its key, and does not even know its members; or its standby may have taken over. */
        isUnheard(): boolean;
        /** The member is from before a restore, so it may have registered with the coordinator that was. */
        isFromBefore(peer: string): boolean;
        awaitsLogsOf(peer: string): boolean;
      };
    },
  ) {}

  observe(peer: string, written: { until: number; storeId: string } | undefined): void {
    if (written === undefined) this.written.delete(peer);
    else this.written.set(peer, written);
  }

  /**
   * Who was revoked has no say any more. Who has its receipt left nothing behind, and who never registered has seen nothing
   * of this network. A report speaks only of a member's own accounts: after a loss it counts once the logs that the member holds
   * for others are back too. `instead` may give a report that replaces a member's ordinary one.
   */
  list(instead?: (peer: string) => { until: number; storeId: string } | undefined): Report[] {
    const storeId = this.deps.storeId();
    const { doubts } = this.deps;
    const reports: Report[] = doubts?.isUnheard() ? [{ name: 'the coordinator', until: undefined }] : [];
    for (const { peerId, name, state } of this.deps.registry.rows()) {
      if (state === 'revoked' || state === 'drained') continue;
      if (state === 'joined' && !doubts?.isFromBefore(peerId)) continue;
      const written = instead?.(peerId) ?? this.written.get(peerId);
      const counts = written?.storeId === storeId && !doubts?.awaitsLogsOf(peerId);
      reports.push({ name, until: counts ? written.until : undefined });
    }
    return inOrder(reports);
  }
}
