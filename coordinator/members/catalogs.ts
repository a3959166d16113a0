/**
 * Each member's catalog of tools and reference data. Held only in memory, because nodes resend it at each registration.
 */
import { AdvertisedToolsAndReferenceData, type ToolOrReferenceFingerprint } from '../../protocol/account/catalog.js';
import type { MemberNodeRegistry } from './registry.js';

export class ToolAndReferenceCatalogsByNode {
  private readonly byPeer = new Map<string, AdvertisedToolsAndReferenceData>();

  constructor(private readonly deps: { registry: Pick<MemberNodeRegistry, 'list'> }) {}

  set(peer: string, catalog: AdvertisedToolsAndReferenceData): void {
    this.byPeer.set(peer, catalog);
  }

  /** Returns a node's catalog. Undefined if the node has not advertised one since the coordinator started. */
  of(peer: string): AdvertisedToolsAndReferenceData | undefined {
    return this.byPeer.get(peer);
  }

  nodesWith(needs: readonly ToolOrReferenceFingerprint[], except: string): string[] {
    const lacking = AdvertisedToolsAndReferenceData.lacking(needs);
    return this.serving(except).filter((peer) => lacking(this.of(peer)).length === 0);
  }

  /**
   * Returns the requirements that no serving node other than `peer` meets, and the number of nodes whose catalog is
   * unknown.
   */
  uniqueTo(
    peer: string,
    needs: ToolOrReferenceFingerprint[],
  ): { needs: ToolOrReferenceFingerprint[]; unknown: number } {
    const others = this.serving(peer).map((other) => this.of(other));
    const isUnique = (need: ToolOrReferenceFingerprint) => {
      const lacking = AdvertisedToolsAndReferenceData.lacking([need]);
      return others.every((catalog) => lacking(catalog).length > 0);
    };
    return { needs: needs.filter(isUnique), unknown: others.filter((catalog) => catalog === undefined).length };
  }

  private serving(except: string): string[] {
    return this.deps.registry
      .list()
      .filter(({ record, wellSinceMs }) => wellSinceMs !== undefined && record.peerId !== except)
      .map(({ record }) => record.peerId);
  }
}
