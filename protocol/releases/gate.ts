/**
 * This folder decides which releases may work together: it checks each new connection, and keeps the release gate.
 * This file is one machine's gate, which guards everything that the previous release would misread. It never shuts:
 * - shut → opening: the coordinator has signed the opening, or a standalone node needs a feature. Older peers are refused.
 * - opening → open: the data folder has the new format, and each connected peer has stored the token or was dropped.
 * A feature calls `require` before it stores or sends anything of that kind.
 */
import type { ReleaseStatement } from '../calls/release.js';
import { packageVersion } from '../runtime/package.js';
import type { StoredReleaseGate } from '../runtime/store/migrations/gated-format.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { compareVersions, GATED_RELEASE, OLDEST_SUPPORTED_PEER_VERSION } from '../wire/versions.js';
import { releaseErrors } from './errors.js';

export interface ReleaseGateDeps {
  /** What the data folder says about the gate. */
  stored: StoredReleaseGate | undefined;
  /** Stores the gate durably, and raises the folder's format. */
  persist(gate: StoredReleaseGate): Promise<void>;
  isStandalone(): boolean;
}

/** The connections of one host, which must not carry gated data to a peer whose own gate is shut. */
export interface GatedConnections {
  dropOlderPeers(): Promise<void>;
  /** Gives the token to each connected peer, and drops those that do not confirm it. Never rejects. */
  spreadToken(): Promise<void>;
}

export class ReleaseGate {
  private stored: StoredReleaseGate | undefined;
  private state: 'shut' | 'opening' | 'open';
  private spreading: Promise<unknown> = Promise.resolve();
  private readonly mutex = new Semaphore(1);
  private readonly hosts = new Set<GatedConnections>();

  constructor(private readonly deps: ReleaseGateDeps) {
    this.stored = deps.stored;
    this.state = deps.stored === undefined ? 'shut' : 'open';
  }

  get isOpen(): boolean {
    return this.state === 'open';
  }

  /** Whether `require` succeeds. */
  get isAvailable(): boolean {
    return this.state !== 'shut' || this.deps.isStandalone();
  }

  /** The oldest version that a peer may run. */
  get oldest(): string {
    return this.state === 'shut' ? OLDEST_SUPPORTED_PEER_VERSION : GATED_RELEASE;
  }

  get statement(): ReleaseStatement {
    return { version: packageVersion(), oldest: this.oldest, gate: this.stored };
  }

  /**
   * Resolves when the feature may be used. A standalone node has nobody to wait for, and opens its gate.
   * @param feature The subject of a sentence, such as 'Sharing a project'
   * @throws `release/needs-gate`
   */
  async require(feature: string): Promise<void> {
    if (!this.isAvailable) {
      throw releaseErrors('needs-gate', { feature, needed: GATED_RELEASE });
    }
    if (!this.isOpen) await this.open({ release: GATED_RELEASE });
  }

  /** Opens the gate. The caller has verified the token. */
  async open(gate: StoredReleaseGate): Promise<void> {
    await this.store(gate);
    await this.spreading;
  }

  /** Begins to open the gate, and resolves before the peers have confirmed. They may be waiting for this machine. */
  async store(gate: StoredReleaseGate): Promise<void> {
    if (!this.isNews(gate)) return;
    if (this.state === 'shut') this.state = 'opening';
    await this.mutex.run(async () => {
      if (!this.isNews(gate)) return;
      await Promise.all([...this.hosts].map((host) => host.dropOlderPeers()));
      await this.deps.persist(gate);
      this.stored = gate;
      this.spreading = Promise.all([...this.hosts].map((host) => host.spreadToken())).then(() => {
        this.state = 'open';
      });
    });
  }

  /** Adds a host, and returns the function that removes it. */
  guard(host: GatedConnections): () => void {
    this.hosts.add(host);
    return () => this.hosts.delete(host);
  }

  private isNews({ release, token }: StoredReleaseGate): boolean {
    if (compareVersions(release, GATED_RELEASE) !== 0) return false;
    return this.stored === undefined || (this.stored.token === undefined && token !== undefined);
  }
}
