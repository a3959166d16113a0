/**
 * Who else reaches a node that the coordinator has lost. Two other nodes are asked as soon as it is lost, so that their
 * words are there when somebody needs them (rehome.ts): what only the coordinator does not reach is not dead, and what
 * others do not reach either is not the fault of the coordinator's own network.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { startDeadline } from '../../protocol/runtime/waiting/deadline.js';
import type { Peer } from './peer.js';
import type { Registry } from './registry.js';

/** Names of those that answered. */
export interface Testimony {
  reach: readonly string[];
  lack: readonly string[];
  /** Nodes that serve and owe their answer, while fewer than two have given one. */
  awaited?: readonly string[];
  /** The first words are on their way. */
  isAsking: boolean;
}

export interface WitnessesDeps {
  /** Whether the witness reaches the other one now. */
  ask: (witness: string, about: string, signal: AbortSignal) => Promise<boolean>;
  registry: Pick<Registry, 'get' | 'list' | 'onChange'>;
  clock: Clock;
  log: Logger;
}

const WITNESSES = 2;
/** One that does not answer itself is replaced by another. */
const ASKED_MAX = 4;
const ANSWER_MS = 2500;
/** Asked again after this: by itself while the loss is recent, later only when somebody needs to know. */
const AGAIN_MS = 5000;
const RECENT_MS = 60_000;
const LOOK_MS = 1000;

/** `late`: the answer did not come. `unable`: it does not know the question, as older versions do not. */
type Word = 'reach' | 'lack' | 'late' | 'unable';

interface Question {
  /** When the peer was lost: words from before say nothing. */
  lostAtMs: number;
  askedAtMs: number;
  isUnderWay: boolean;
  /** By PeerId: machines of one institution share their name. */
  said: Map<string, Word> | undefined;
}

export class Witnesses implements Part {
  /** No more than there are members. */
  private readonly questions = new Map<string, Question>();
  /** Nodes that can be asked. Who was asked goes to the end, so that many losses at once do not all go to the same two. */
  private readonly serving = new Set<string>();
  private readonly background: Background;
  private readonly releases: Cancel[] = [];

  constructor(private readonly deps: WitnessesDeps) {
    this.background = new Background({ log: deps.log });
  }

  async start(): Promise<void> {
    const { registry, clock } = this.deps;
    for (const peer of registry.list()) this.changed(peer);
    this.releases.push(
      registry.onChange((peer) => this.changed(peer)),
      clock.every(LOOK_MS, () => this.keepFresh()),
    );
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  about(peerId: string): Testimony {
    const { registry } = this.deps;
    const question = this.look(registry.get(peerId));
    const whoSaid = (word: Word) => [...(question?.said ?? [])].filter(([, said]) => said === word).map(([who]) => who);
    const nameOf = (witness: string) => registry.get(witness)?.record.name ?? witness;
    const [reach, lack] = [whoSaid('reach').map(nameOf), whoSaid('lack').map(nameOf)];
    // A witness that was lost itself in the meantime owes nothing.
    const late = whoSaid('late').filter((witness) => this.serving.has(witness));
    const isShort = reach.length + lack.length < WITNESSES && late.length > 0;
    const isAsking = question !== undefined && question.said === undefined;
    return { reach, lack, isAsking, ...(isShort ? { awaited: late.map(nameOf) } : {}) };
  }

  private changed(peer: Peer): void {
    const { peerId, state } = peer.record;
    if (peer.routable && state === 'serving') this.serving.add(peerId);
    else this.serving.delete(peerId);
    if (peer.presence === 'unroutable' || peer.presence === 'dead') this.look(peer);
    else if (peer.presence === 'alive') this.questions.delete(peerId);
  }

  /** A user who comes half a minute after the loss must neither wait for the answers nor be moved on old ones. */
  private keepFresh(): void {
    const now = this.deps.clock.monotonic();
    for (const [peerId, { lostAtMs }] of this.questions) {
      if (now - lostAtMs < RECENT_MS) this.look(this.deps.registry.get(peerId));
    }
  }

  /** Undefined: there is nothing to ask, because it is there or has said that it goes. */
  private look(peer: Peer | undefined): Question | undefined {
    if (peer?.lostAtMs === undefined || peer.awayUntil !== undefined || peer.presence === 'left') return undefined;
    const { lostAtMs, record } = peer;
    const now = this.deps.clock.monotonic();
    const last = this.questions.get(record.peerId);
    const before = last?.lostAtMs === lostAtMs ? last : undefined;
    if (before !== undefined && (before.isUnderWay || now - before.askedAtMs < AGAIN_MS)) return before;
    const question: Question = { lostAtMs, askedAtMs: now, isUnderWay: true, said: before?.said };
    this.questions.set(record.peerId, question);
    this.background.run('asking who reaches a node', async (signal) => {
      question.said = await this.askAround(record.peerId, this.witnessesFor(peer, question), signal);
      question.isUnderWay = false;
    });
    return question;
  }

  private async askAround(about: string, witnesses: string[], signal: AbortSignal): Promise<Map<string, Word>> {
    const said = new Map<string, Word>();
    const askNext = async (): Promise<void> => {
      for (let next = witnesses.shift(); next !== undefined && !signal.aborted; next = witnesses.shift()) {
        if (!this.serving.delete(next)) continue;
        this.serving.add(next);
        const word = await this.ask(next, about, signal);
        said.set(next, word);
        if (isAnswer(word)) return;
      }
    };
    await Promise.all(Array.from({ length: WITNESSES }, askNext));
    return said;
  }

  private async ask(witness: string, about: string, signal: AbortSignal): Promise<Word> {
    const limit = startDeadline(this.deps.clock, ANSWER_MS, signal);
    try {
      return (await this.deps.ask(witness, about, limit.signal)) ? 'reach' : 'lack';
    } catch (error) {
      this.deps.log.debug({ peer: witness, reason: describeError(error) }, 'a node could not say whom it reaches');
      const isPassing = isDomainError(error) && !['wire/unknown-method', 'host/not-supported'].includes(error.code);
      return limit.signal.aborted || isPassing ? 'late' : 'unable';
    } finally {
      limit.cancel();
    }
  }

  /** Those that follow its logs have spoken with it last. Then come those that have answered before. */
  private witnessesFor({ logPartners }: Peer, { said }: Question): string[] {
    const answered = [...(said ?? [])].filter(([, word]) => isAnswer(word)).map(([witness]) => witness);
    const chosen = new Set([...logPartners, ...answered].filter((witness) => this.serving.has(witness)));
    for (const witness of this.serving) {
      if (chosen.size >= ASKED_MAX) break;
      chosen.add(witness);
    }
    return [...chosen].slice(0, ASKED_MAX);
  }
}

function isAnswer(word: Word): boolean {
  return word === 'reach' || word === 'lack';
}
