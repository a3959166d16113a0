/** Finds the accounts that own an item, or that share or publish something. It asks the members what the directory may lack. */

import { directoryErrors } from '../../../protocol/calls/directory-errors.js';
import { entityId } from '../../../protocol/calls/shapes.js';
import type { OwnerQuestion } from '../../../protocol/calls/sharing.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { orAborted, within } from '../../../protocol/runtime/waiting/deadline.js';
import { nodeNumberOf } from '../../../protocol/wire/ids.js';
import type { OtherHomesDeps } from '../homes/other-homes.js';
import { canReach, contactsAmong, type Holders } from '../replication/holders.js';
import { PATIENCE_MS } from './copy-check.js';

type OwnerDirectory = OtherHomesDeps['directory'];

export interface OwnerSearchDeps {
  self: string;
  registration: { readonly registered: boolean };
  directory: OwnerDirectory;
  ask(peer: string, question: OwnerQuestion, signal: AbortSignal): Promise<string[]>;
  holders: Holders;
  followersOf(home: string): readonly string[] | undefined;
  /** The PeerId of the member with this number. */
  member(node: number): string | undefined;
  clock: Clock;
}

const BESIDE_DIRECTORY_MAX = 16;

/** Each method rejects with `directory/away` when no peer that would know has answered. */
export class OwnerSearch implements OwnerDirectory {
  constructor(private readonly deps: OwnerSearchDeps) {}

  byId(account: string): ReturnType<OwnerDirectory['byId']> {
    return this.deps.directory.byId(account);
  }

  async ownerOf(id: string): Promise<string | undefined> {
    if (!entityId.safeParse(id).success) return undefined;
    const { self, directory, member, followersOf } = this.deps;
    const listed = await this.askDirectory(async () => ({ owner: await directory.ownerOf(id) }));
    if (listed?.owner !== undefined) return listed.owner;
    // Most ids contain the number of the node that made them.
    const maker = member(nodeNumberOf(id));
    const knowing = maker === undefined ? [] : [maker, ...(followersOf(maker) ?? [])];
    const answers = await this.askMembers({ of: 'item', id }, listed !== undefined, knowing);
    const [owner] = [...answers.values()].flat();
    if (owner !== undefined || listed !== undefined || maker === self || !this.hasOtherNodes()) return owner;
    const isDenied = maker === undefined || knowing.some((peer) => peer === self || answers.has(peer));
    if (answers.size === 0 || !isDenied) throw directoryErrors('away');
    return undefined;
  }

  sharedWith(account: string): Promise<string[]> {
    return this.list({ of: 'shared', with: account }, () => this.deps.directory.sharedWith(account));
  }

  published(): Promise<string[]> {
    return this.list({ of: 'published' }, () => this.deps.directory.published());
  }

  private async list(question: OwnerQuestion, atDirectory: () => Promise<string[]>): Promise<string[]> {
    const listed = await this.askDirectory(atDirectory);
    const answers = await this.askMembers(question, listed !== undefined);
    if (listed === undefined && answers.size === 0 && this.hasOtherNodes()) throw directoryErrors('away');
    return [...new Set([listed ?? [], ...answers.values()].flat())];
  }

  private hasOtherNodes(): boolean {
    return this.deps.holders.list().some(({ kind }) => kind === 'node');
  }

  private async askDirectory<T>(question: () => Promise<T>): Promise<T | undefined> {
    if (!this.deps.registration.registered) return undefined;
    return this.briefly((limit) => orAborted(question(), limit));
  }

  /** Resolves with the answers by peer. */
  private async askMembers(question: OwnerQuestion, hasDirectoryAnswered: boolean, also: string[] = []) {
    const { holders, ask, followersOf } = this.deps;
    const nodes = holders.list().filter(({ kind }) => kind === 'node');
    // The repository has no local-only accounts, and it may have been down during the last changes of a node that is down now.
    const siblings = nodes.filter(({ domain }) => domain === holders.domain).map(({ peer }) => peer);
    const forAbsent = nodes.flatMap((node) => (node.serving && !canReach(node) ? (followersOf(node.peer) ?? []) : []));
    const beside = [...new Set([...also, ...siblings, ...forAbsent])].slice(0, BESIDE_DIRECTORY_MAX);
    const wanted = new Set(hasDirectoryAnswered ? beside : [...beside, ...contactsAmong(nodes)]);
    const answers = new Map<string, string[]>();
    const askOne = async ({ peer }: { peer: string }) => {
      const owners = await this.briefly((limit) => ask(peer, question, limit));
      if (owners !== undefined) answers.set(peer, owners);
    };
    await Promise.all(nodes.filter((node) => wanted.has(node.peer) && canReach(node)).map(askOne));
    return answers;
  }

  private briefly<T>(question: (limit: AbortSignal) => Promise<T>): Promise<T | undefined> {
    return within(this.deps.clock, 2 * PATIENCE_MS, undefined, question).catch(() => undefined);
  }
}
