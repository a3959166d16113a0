/**
 * Stores the placement rules that members have signed: each node's options, and which accounts are local-only. Every
 * member and the coordinator store all rules, so they apply even when their signer is down or has left. Merging is
 * order-independent. policy.ts checks a signer's authority over an account, because a rule can arrive before the member
 * list.
 */
import { hash } from 'node:crypto';
import { z } from 'zod';
import { dataPlacementErrors } from '../calls/placement.js';
import { entityId, unixMillisSchema } from '../calls/shapes.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { Signer } from '../trust/identity.js';
import { signToken, verifySignedToken } from '../trust/signed.js';

export const DATA_PLACEMENT_RULES_DB_NAMESPACE = 'placement.rule';
const KIND = 'placement';
const RULE_CHARS_MAX = 64 * 2 ** 20;

const institutions = z.array(z.string()).readonly().nullable();
const nodeRule = z.object({
  maySendTo: institutions,
  mayHoldFrom: institutions,
  hosts: institutions,
  /** The other institutions whose volunteers may see the data. */
  volunteersOf: institutions.optional(),
  serial: unixMillisSchema,
});
const accountRule = z.object({ account: entityId, isLocalOnly: z.boolean(), serial: unixMillisSchema });
const rule = z.union([accountRule, nodeRule]);

export type NodeDataPlacementRule = z.output<typeof nodeRule>;
export type AccountDataPlacementRule = z.output<typeof accountRule>;

type RuleContent = Omit<NodeDataPlacementRule, 'serial'> | Omit<AccountDataPlacementRule, 'serial'>;

interface SignedRule {
  key: string;
  token: string;
  signer: string;
  payload: NodeDataPlacementRule | AccountDataPlacementRule;
}

export class SignedDataPlacementRules {
  /** Each node's placement rule, by PeerId. */
  readonly nodes = new Map<string, NodeDataPlacementRule>();
  /** The placement rules of individual accounts, by account and then by signer. */
  readonly accounts = new Map<string, Map<string, AccountDataPlacementRule>>();
  /** Number of placement rules that this process has loaded or received. 0 in a network without any. */
  revision = 0;
  private readonly signed = new Map<string, SignedRule & { revision: number }>();
  private readonly tokens = new Set<string>();
  private readonly listeners = new Listeners();
  private readonly writing = new Semaphore(1);
  private chars = 0;
  private cachedDigest: string | undefined;

  private constructor(private readonly store: Pick<KeyValueStore, 'commit'>) {}

  static async open(store: Pick<KeyValueStore, 'iterate' | 'commit'>): Promise<SignedDataPlacementRules> {
    const rules = new SignedDataPlacementRules(store);
    for await (const [, bytes] of store.iterate(DATA_PLACEMENT_RULES_DB_NAMESPACE))
      rules.put(verifyDataPlacementRule(Buffer.from(bytes).toString('utf8')));
    return rules;
  }

  /** A hash of all placement rules, equal on peers that have the same rules. */
  get digest(): string {
    this.cachedDigest ??= hash('sha256', [...this.tokens].sort().join());
    return this.cachedDigest;
  }

  /** How many further account rules a bulk issuer may add. A quarter of the limit is left for everybody else. */
  countRoomForAccounts(signer: Signer, now: number): number {
    const sample = signToken(signer, KIND, { account: '0'.repeat(16), isLocalOnly: false, serial: Math.floor(now) });
    return Math.max(0, Math.floor((0.75 * RULE_CHARS_MAX - this.chars) / sample.length));
  }

  tokensSince(revision: number): string[] {
    return [...this.signed.values()].filter((one) => one.revision > revision).map(({ token }) => token);
  }

  /**
   * Signs and stores a placement rule. Its serial is the current time, raised above any earlier rule's, so that even a
   * rule dated in the future can be replaced.
   */
  issue(signer: Signer, content: RuleContent, now: number): Promise<void> {
    return this.issueAll(signer, [content], now);
  }

  /** Like `issue`, with one write for all rules. */
  issueAll(signer: Signer, contents: readonly RuleContent[], now: number): Promise<void> {
    const sign = (content: RuleContent) => {
      const earlier =
        'account' in content
          ? [...(this.accounts.get(content.account)?.values() ?? [])]
          : [this.nodes.get(signer.peerId)];
      const serial = Math.max(Math.floor(now), ...earlier.map((one) => (one?.serial ?? 0) + 1));
      return signToken(signer, KIND, { ...content, serial });
    };
    return this.writing.run(() => this.save(contents.map(sign)));
  }

  /**
   * Verifies signed placement rules and stores those that are new.
   * @throws `placement/too-many-rules`, and the errors of `verifySignedToken`
   */
  merge(tokens: readonly string[]): Promise<void> {
    return this.writing.run(() => this.save(tokens));
  }

  onChange(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  private async save(tokens: readonly string[]): Promise<void> {
    const fresh = new Map<string, SignedRule>();
    for (const one of tokens.filter((token) => !this.tokens.has(token)).map(verifyDataPlacementRule)) {
      if (supersedes(one, fresh.get(one.key) ?? this.signed.get(one.key))) fresh.set(one.key, one);
    }
    if (fresh.size === 0) return;
    if (this.chars > RULE_CHARS_MAX) throw dataPlacementErrors('too-many-rules');
    await this.store.commit(
      [...fresh].map(([key, { token }]) => ({ ns: DATA_PLACEMENT_RULES_DB_NAMESPACE, key, value: token })),
    );
    for (const one of fresh.values()) this.put(one);
    this.listeners.tell();
  }

  private put(one: SignedRule): void {
    const { key, token, signer, payload } = one;
    const replaced = this.signed.get(key)?.token ?? '';
    this.tokens.delete(replaced);
    this.tokens.add(token);
    this.chars += token.length - replaced.length;
    this.signed.set(key, { ...one, revision: ++this.revision });
    this.cachedDigest = undefined;
    if (!('account' in payload)) this.nodes.set(signer, payload);
    else this.accounts.set(payload.account, new Map(this.accounts.get(payload.account)).set(signer, payload));
  }
}

/** Returns an account's latest placement rule, with its signer. Of two with the same serial, the stricter one wins. */
export function getLatestAccountPlacementRule(
  rules: Iterable<[string, AccountDataPlacementRule]>,
): (AccountDataPlacementRule & { signer: string }) | undefined {
  return Array.from(rules, ([signer, one]) => ({ ...one, signer })).sort(
    (a, b) => b.serial - a.serial || Number(b.isLocalOnly) - Number(a.isLocalOnly),
  )[0];
}

export function verifyDataPlacementRule(token: string): SignedRule {
  const { payload, signer } = verifySignedToken(token, KIND, rule);
  return { key: `${signer}/${'account' in payload ? payload.account : ''}`, token, signer, payload };
}

function supersedes(one: SignedRule, other: SignedRule | undefined): boolean {
  if (other === undefined) return true;
  const difference = one.payload.serial - other.payload.serial;
  return difference === 0 ? one.token > other.token : difference > 0;
}
