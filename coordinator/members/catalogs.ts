/**
 * Each member's catalog of tools and reference data. Held only in memory, because nodes resend it at each registration.
 */
import { Catalog, type Fingerprint } from '../../protocol/account/catalog.js';
import { isUpgradedVersion } from '../../protocol/wire/versions.js';
import type { Registry } from './registry.js';

export class Catalogs {
  private readonly byPeer = new Map<string, Catalog>();

  constructor(private readonly deps: { registry: Pick<Registry, 'get' | 'list'> }) {}

  set(peer: string, catalog: Catalog): void {
    this.byPeer.set(peer, catalog);
  }

  /** Returns a node's catalog. Undefined if the node has not advertised one or has been downgraded. */
  of(peer: string): Catalog | undefined {
    return this.isOld(peer) ? undefined : this.byPeer.get(peer);
  }

  /** Whether the node runs a version before 0.3.0. */
  isOld(peer: string): boolean {
    return !isUpgradedVersion(this.deps.registry.get(peer)?.record.version);
  }

  nodesWith(needs: readonly Fingerprint[], except: string): string[] {
    const lacking = Catalog.lacking(needs);
    return this.serving(except).filter((peer) => lacking(this.of(peer)).length === 0);
  }

  /**
   * Returns the requirements that no serving node other than `peer` meets, and the number of nodes whose catalog is
   * unknown.
   */
  uniqueTo(peer: string, needs: Fingerprint[]): { needs: Fingerprint[]; unknown: number } {
    const others = this.serving(peer).map((other) => this.of(other));
    const isUnique = (need: Fingerprint) => {
      const lacking = Catalog.lacking([need]);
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
