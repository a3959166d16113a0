/** For `drain --dry-run`: the tools, reference data and users that no other node can serve. */
import { type Fingerprint, fingerprintOf, withoutCode } from '../../../protocol/account/catalog.js';
import { describeNeed, LOCAL_DIGEST, type Need, type Reference } from '../../../protocol/account/needs.js';
import { ACCOUNTS_PER_CALL_MAX, NEEDS_PER_CALL_MAX } from '../../../protocol/calls/catalog.js';
import { counted } from '../../../protocol/runtime/text/amounts.js';

interface UnservedUser<N> {
  account: string;
  username: string;
  /** The needs that the user's next home would not meet. Empty when no node can be her home. */
  needs: N[];
}

export interface Unserved {
  tools: { id: string; version: string }[];
  references: Reference[];
  users: UnservedUser<Need>[];
  /** Serving nodes that do not advertise what they have, and so count as having nothing. */
  unknownNodes: number;
}

export interface UnservedQuestions {
  unique(needs: Fingerprint[], signal?: AbortSignal): Promise<{ needs: Fingerprint[]; unknown: number }>;
  unserved(accounts: string[], signal?: AbortSignal): Promise<UnservedUser<Fingerprint>[]>;
}

const LINES_PER_LIST_MAX = 50;

export async function findUnserved(
  coordinator: UnservedQuestions,
  here: { capabilities: readonly Need[]; accounts: readonly string[] },
  signal?: AbortSignal,
): Promise<Unserved> {
  const known = new Map(here.capabilities.map((need) => [withoutCode(fingerprintOf(need)), need]));
  const named = (needs: Fingerprint[]) => mostExact(needs.flatMap((need) => known.get(withoutCode(need)) ?? []));
  const found: Unserved = { tools: [], references: [], users: [], unknownNodes: 0 };
  for (const left = mostExact(here.capabilities).map(fingerprintOf); left.length > 0; ) {
    const { needs, unknown } = await coordinator.unique(left.splice(0, NEEDS_PER_CALL_MAX), signal);
    found.unknownNodes = unknown;
    for (const need of named(needs)) {
      if (need.kind === 'tool') found.tools.push({ id: need.id, version: need.version });
      else found.references.push({ table: need.table, key: need.key, digest: need.digest });
    }
  }
  for (const left = [...here.accounts]; left.length > 0; ) {
    const users = await coordinator.unserved(left.splice(0, ACCOUNTS_PER_CALL_MAX), signal);
    found.users.push(...users.map((user) => ({ ...user, needs: named(user.needs) })));
  }
  return found;
}

/** A line of a table is listed without a digest and with each known one. This keeps one: that of its content, if known. */
function mostExact(needs: readonly Need[]): Need[] {
  const isHashed = (need: Need) => need.kind === 'reference' && need.digest?.startsWith(LOCAL_DIGEST) === false;
  const kept = new Map<string, Need>();
  for (const need of needs) if (isHashed(need) || !kept.has(describeNeed(need))) kept.set(describeNeed(need), need);
  return [...kept.values()];
}

/** `unserved` is null when the coordinator could not be asked. */
export function unservedText(unserved: Unserved | null): string[] {
  if (unserved === null) {
    return [
      'Which tools and reference data only this node has is not known: that needs a running coordinator of version 0.3.0 or later.',
    ];
  }
  const tools = unserved.tools.map(({ id, version }) => `${id} ${version}`);
  const references = unserved.references.map(({ table, key }) => `${key} (${table})`);
  const users = unserved.users.map(({ username, needs }) =>
    needs.length === 0
      ? `${username}: no other node can be the home`
      : `${username} needs ${needs.map(describeNeed).join(', ')}`,
  );
  const lines = [
    ...listed('Tools that no other node has', tools),
    ...listed('Reference data that no other node has with the same content', references),
    ...listed('Users whom no other node can fully serve', users),
  ];
  if (lines.length === 0) return ['Other nodes have all tools and reference data of this node.'];
  if (unserved.unknownNodes > 0) {
    lines.push(`These lists leave out what ${counted(unserved.unknownNodes, 'node')} of an older version may have.`);
  }
  return lines;
}

function listed(title: string, items: readonly string[]): string[] {
  if (items.length === 0) return [];
  const shown = items.slice(0, LINES_PER_LIST_MAX);
  if (shown.length < items.length) shown.push(`and ${items.length - shown.length} more; --json lists all`);
  return [`${title}: ${items.length}`, ...shown.map((item) => `  ${item}`)];
}
