/**
 * Indirect probes: when the coordinator loses a node, it immediately asks two other nodes whether they can reach it.
 * Their reports let rehome.ts distinguish a dead node from a fault in the coordinator's own network.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { startDeadline } from '../../protocol/runtime/waiting/deadline.js';
import type { CoordinatorPeerView } from './peer.js';
import type { MemberNodeRegistry } from './registry.js';

/** The names of the nodes that can (`reach`) and cannot (`lack`) reach the lost node. */
export interface IndirectNodeProbeResults {
  reach: readonly string[];
  lack: readonly string[];
  /**
   * The serving nodes that were asked to probe the lost node and have not responded yet. Set only while fewer than two
   * nodes have reported.
   */
  awaited?: readonly string[];
  /** Whether the first round of probes is still in progress. */
  isAsking: boolean;
}

export interface IndirectNodeProberDeps {
  /** Asks the node `witness` whether it can reach the node `about`. */
  ask: (witness: string, about: string, signal: AbortSignal) => Promise<boolean>;
  registry: Pick<MemberNodeRegistry, 'get' | 'list' | 'onChange'>;
  clock: Clock;
  log: Logger;
}

const WITNESSES = 2;
/**
 * Maximum number of nodes asked to probe a lost node in one round. A node that does not respond is replaced by another.
 */
const ASKED_MAX = 4;
const PROBE_TIMEOUT_MS = 2500;
/**
 * Minimum interval between rounds of probing a lost node. They repeat automatically soon after contact is lost, and
 * later only on demand.
 */
const REPEAT_MS = 5000;
const RECENT_MS = 60_000;
const POLL_INTERVAL_MS = 1000;

/** A probe's result. `late`: no response in time. `unable`: an unexpected failure, which is not waited out. */
type ProbeResult = 'reach' | 'lack' | 'late' | 'unable';

interface ProbeRound {
  /** When the coordinator lost contact with the probed node. Probe results from an earlier outage are discarded. */
  lostAtMs: number;
  askedAtMs: number;
  isUnderWay: boolean;
  /** Probe results by the reporter's PeerId, since nodes of one institution share a name. */
  said: Map<string, ProbeResult> | undefined;
}

export class IndirectNodeProber implements LifecycleService {
  /** The latest probe round for each lost member. */
  private readonly rounds = new Map<string, ProbeRound>();
  /** Nodes that can be asked, in round-robin order, so that simultaneous losses are spread over them. */
  private readonly serving = new Set<string>();
  private readonly background: BackgroundTasks;
  private readonly releases: Cancel[] = [];

  constructor(private readonly deps: IndirectNodeProberDeps) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    const { registry, clock } = this.deps;
    for (const peer of registry.list()) this.changed(peer);
    this.releases.push(registry.onChange((peer) => this.changed(peer)));
    this.background.repeat('repeat the probes of lost nodes', {
      clock,
      firstDelayMs: POLL_INTERVAL_MS,
      pass: () => {
        this.keepFresh();
        return POLL_INTERVAL_MS;
      },
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  about(peerId: string): IndirectNodeProbeResults {
    const { registry } = this.deps;
    const round = this.refresh(registry.get(peerId));
    const reportersOf = (result: ProbeResult) =>
      [...(round?.said ?? [])].filter(([, said]) => said === result).map(([who]) => who);
    const nameOf = (witness: string) => registry.get(witness)?.record.name ?? witness;
    const [reach, lack] = [reportersOf('reach').map(nameOf), reportersOf('lack').map(nameOf)];
    // Do not wait for a report from a node that has itself been lost since.
    const late = reportersOf('late').filter((witness) => this.serving.has(witness));
    const isShort = reach.length + lack.length < WITNESSES && late.length > 0;
    const isAsking = round !== undefined && round.said === undefined;
    return { reach, lack, isAsking, ...(isShort ? { awaited: late.map(nameOf) } : {}) };
  }

  private changed(peer: CoordinatorPeerView): void {
    const { peerId, state } = peer.record;
    if (peer.routable && (state === 'serving' || state === 'draining')) this.serving.add(peerId);
    else this.serving.delete(peerId);
    if (peer.presence === 'unroutable' || peer.presence === 'dead') this.refresh(peer);
    else if (peer.presence === 'alive') this.rounds.delete(peerId);
  }

  /** Repeats the probes for recently lost nodes, so that failover neither waits for reports nor uses stale ones. */
  private keepFresh(): void {
    const now = this.deps.clock.monotonic();
    for (const [peerId, { lostAtMs }] of this.rounds) {
      if (now - lostAtMs < RECENT_MS) this.refresh(this.deps.registry.get(peerId));
    }
  }

  /**
   * Returns a peer's probe round, starting a new one if it is due. Undefined if the peer is reachable or announced its
   * departure.
   */
  private refresh(peer: CoordinatorPeerView | undefined): ProbeRound | undefined {
    if (peer?.lostAtMs === undefined || peer.awayUntil !== undefined || peer.presence === 'left') return undefined;
    const { lostAtMs, record } = peer;
    const now = this.deps.clock.monotonic();
    const last = this.rounds.get(record.peerId);
    const before = last?.lostAtMs === lostAtMs ? last : undefined;
    if (before !== undefined && (before.isUnderWay || now - before.askedAtMs < REPEAT_MS)) return before;
    const round: ProbeRound = { lostAtMs, askedAtMs: now, isUnderWay: true, said: before?.said };
    this.rounds.set(record.peerId, round);
    this.background.retry('probe a lost node through other nodes', {
      clock: this.deps.clock,
      details: { peer: record.peerId },
      attempt: async (signal) => {
        round.said = await this.runProbes(record.peerId, this.witnessesFor(peer, round), signal);
        round.isUnderWay = false;
      },
    });
    return round;
  }

  private async runProbes(about: string, witnesses: string[], signal: AbortSignal): Promise<Map<string, ProbeResult>> {
    const said = new Map<string, ProbeResult>();
    const askNext = async (): Promise<void> => {
      for (let next = witnesses.shift(); next !== undefined && !signal.aborted; next = witnesses.shift()) {
        if (!this.serving.delete(next)) continue;
        this.serving.add(next);
        const result = await this.ask(next, about, signal);
        said.set(next, result);
        if (isAnswer(result)) return;
      }
    };
    await Promise.all(Array.from({ length: WITNESSES }, askNext));
    return said;
  }

  private async ask(witness: string, about: string, signal: AbortSignal): Promise<ProbeResult> {
    const limit = startDeadline(this.deps.clock, PROBE_TIMEOUT_MS, signal);
    try {
      return (await this.deps.ask(witness, about, limit.signal)) ? 'reach' : 'lack';
    } catch (error) {
      this.deps.log.debug({ peer: witness, reason: describeError(error) }, 'indirect probe failed');
      return limit.signal.aborted || isDomainError(error) ? 'late' : 'unable';
    } finally {
      limit.cancel();
    }
  }

  /**
   * Chooses the nodes to ask: first the lost node's log partners, which had the latest contact, then those that
   * responded before.
   */
  private witnessesFor({ logPartners }: CoordinatorPeerView, { said }: ProbeRound): string[] {
    const answered = [...(said ?? [])].filter(([, result]) => isAnswer(result)).map(([witness]) => witness);
    const chosen = new Set([...logPartners, ...answered].filter((witness) => this.serving.has(witness)));
    for (const witness of this.serving) {
      if (chosen.size >= ASKED_MAX) break;
      chosen.add(witness);
    }
    return [...chosen].slice(0, ASKED_MAX);
  }
}

function isAnswer(result: ProbeResult): boolean {
  return result === 'reach' || result === 'lack';
}
