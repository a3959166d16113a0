/** Finds the tools, reference data and users that no other node can serve, for `drain --dry-run`. */
import {
  fingerprintToolOrReference,
  type ToolOrReferenceFingerprint,
  withoutToolCodeFingerprint,
} from '../../../protocol/account/catalog.js';
import {
  describeToolOrDataRequirement,
  type RequiredDataTableRow,
  type ToolOrDataRequirement,
  UNHASHED_FILES_DIGEST_PREFIX,
} from '../../../protocol/account/needs.js';
import { TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX, TOOLS_AND_REFERENCES_PER_RPC_MAX } from '../../../protocol/calls/catalog.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';

interface UnservedUser<N> {
  account: string;
  username: string;
  /** The tools and reference data that the user's next home would lack. Empty if no node can be the user's home. */
  needs: N[];
}

export interface DrainToolCoverageGaps {
  tools: { id: string; version: string }[];
  references: RequiredDataTableRow[];
  users: UnservedUser<ToolOrDataRequirement>[];
  /** Number of serving nodes that do not advertise their tools, and are assumed to have none. */
  unknownNodes: number;
}

export interface DrainToolCoverageQueries {
  unique(
    needs: ToolOrReferenceFingerprint[],
    signal?: AbortSignal,
  ): Promise<{ needs: ToolOrReferenceFingerprint[]; unknown: number }>;
  unserved(accounts: string[], signal?: AbortSignal): Promise<UnservedUser<ToolOrReferenceFingerprint>[]>;
}

const LINES_PER_LIST_MAX = 50;

export async function findDrainToolCoverageGaps(
  coordinator: DrainToolCoverageQueries,
  local: { capabilities: readonly ToolOrDataRequirement[]; accounts: readonly string[] },
  signal?: AbortSignal,
): Promise<DrainToolCoverageGaps> {
  const named = createRequirementNamer(local.capabilities);
  const found: DrainToolCoverageGaps = { tools: [], references: [], users: [], unknownNodes: 0 };
  for (const left = deduplicateNeeds(local.capabilities).map(fingerprintToolOrReference); left.length > 0;) {
    const { needs, unknown } = await coordinator.unique(left.splice(0, TOOLS_AND_REFERENCES_PER_RPC_MAX), signal);
    found.unknownNodes = unknown;
    for (const need of named(needs)) {
      if (need.kind === 'tool') found.tools.push({ id: need.id, version: need.version });
      else found.references.push({ table: need.table, key: need.key, digest: need.digest });
    }
  }
  for (const left = [...local.accounts]; left.length > 0;) {
    const users = await coordinator.unserved(left.splice(0, TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX), signal);
    found.users.push(...users.map((user) => ({ ...user, needs: named(user.needs) })));
  }
  return found;
}

/** Returns a function that finds the tools and reference data behind fingerprints, among those that a node has. */
export function createRequirementNamer(
  capabilities: readonly ToolOrDataRequirement[],
): (needs: readonly ToolOrReferenceFingerprint[]) => ToolOrDataRequirement[] {
  const known = new Map(
    capabilities.map((need) => [withoutToolCodeFingerprint(fingerprintToolOrReference(need)), need]),
  );
  return (needs) => deduplicateNeeds(needs.flatMap((need) => known.get(withoutToolCodeFingerprint(need)) ?? []));
}

/**
 * Deduplicates tool and reference data requirements. The same data may be listed with several digests or none; the
 * entry with its content digest is preferred.
 */
function deduplicateNeeds(needs: readonly ToolOrDataRequirement[]): ToolOrDataRequirement[] {
  const isHashed = (need: ToolOrDataRequirement) =>
    need.kind === 'reference' && need.digest?.startsWith(UNHASHED_FILES_DIGEST_PREFIX) === false;
  const distinct = new Map<string, ToolOrDataRequirement>();
  for (const need of needs)
    if (isHashed(need) || !distinct.has(describeToolOrDataRequirement(need)))
      distinct.set(describeToolOrDataRequirement(need), need);
  return [...distinct.values()];
}

/**
 * Formats the tools, reference data and users that depend on this node. `unserved` is null if the coordinator was
 * unavailable.
 */
export function formatDrainToolCoverageGaps(unserved: DrainToolCoverageGaps | null): string[] {
  if (unserved === null) {
    return ['Cannot list the tools and reference data that only this node has: the coordinator is not available.'];
  }
  const tools = unserved.tools.map(({ id, version }) => (id.endsWith(`/${version}`) ? id : `${id} ${version}`));
  const references = unserved.references.map(({ table, key }) => `${key} (${table})`);
  const users = unserved.users.map(({ username, needs }) =>
    needs.length === 0
      ? `${username}: no other node can host this account`
      : `${username} needs ${needs.map(describeToolOrDataRequirement).join(', ')}`,
  );
  const lines = [
    ...formatList('Tools that no other node has', tools),
    ...formatList('Reference data that no other node has with the same content', references),
    ...formatList('Users whose open or recent work no other node can run', users),
  ];
  if (lines.length === 0) return ['Other nodes have all tools and reference data of this node.'];
  if (unserved.unknownNodes > 0) {
    lines.push(
      `These lists ignore ${pluralise(unserved.unknownNodes, 'node')} whose tools and reference data are not known yet.`,
    );
  }
  return lines;
}

function formatList(title: string, items: readonly string[]): string[] {
  if (items.length === 0) return [];
  const shown = items.slice(0, LINES_PER_LIST_MAX);
  if (shown.length < items.length) shown.push(`and ${items.length - shown.length} more; --json lists all`);
  return [`${title}: ${items.length}`, ...shown.map((item) => `  ${item}`)];
}
