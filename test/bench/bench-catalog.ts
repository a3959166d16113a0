/** Measures what tool advertising costs a node and the coordinator. No two nodes have the same catalog. */
import { createUnmetRequirementCounter } from '../../coordinator/homes/fit.js';
import { chooseBestNodeForUser, type UserRoutingCandidateNode } from '../../coordinator/members/routing.js';
import { AdvertisedToolsAndReferenceData, fingerprintToolOrReference } from '../../protocol/account/catalog.js';
import type { ToolOrDataRequirement } from '../../protocol/account/needs.js';
import { encodeJsonMessage } from '../../protocol/wire/rpc.js';
import { type BenchResultRow, BenchResults } from './rows.js';

const OPEN_NEEDS = 10;
const RECENT_NEEDS = 30;

const tool = (number: number): ToolOrDataRequirement => ({
  kind: 'tool',
  id: `toolshed.example/repos/iuc/${number}`,
  version: '1.0',
});
const toolsFrom = (first: number, length: number) => Array.from({ length }, (_, index) => tool(first + index));

export function benchCatalog({
  runs,
  nodes,
  tools,
}: {
  runs: number;
  nodes: number[];
  tools: number;
}): BenchResultRow[] {
  const figures = new BenchResults();
  for (const count of nodes) {
    const add = (metric: string, value: number, unit: string) =>
      figures.add({ case: `${count} nodes`, metric, value, unit });
    const timed = <T>(metric: string, work: () => T): T => {
      const start = performance.now();
      const result = work();
      add(metric, performance.now() - start, 'ms');
      return result;
    };
    const catalogs = Array.from({ length: count }, (_, node) => {
      const catalog = timed('build', () => AdvertisedToolsAndReferenceData.of(toolsFrom(node, tools)));
      add('sent by a node', encodeJsonMessage({ catalog: catalog.bytes.toString('base64') }).length / 1e3, 'kB');
      return catalog;
    });
    add('at the coordinator', catalogs.reduce((sum, { bytes }) => sum + bytes.length, 0) / 1e6, 'MB');
    const known = { of: (peer: string) => catalogs[Number(peer)] };
    for (let run = 0; run < runs; run++) {
      const open = toolsFrom(Math.floor(count / 2) + run, OPEN_NEEDS).map(fingerprintToolOrReference);
      const recent = toolsFrom(tools + run, RECENT_NEEDS).map(fingerprintToolOrReference);
      timed('choice of a home', () => {
        const gapOf = createUnmetRequirementCounter({ open, recent }, known);
        return chooseBestNodeForUser(
          {},
          catalogs.map((_, node) => ({ ...idleNode(String(node)), gap: gapOf(String(node)) })),
        );
      });
    }
  }
  return figures.medians();
}

function idleNode(peerId: string): UserRoutingCandidateNode {
  return { peerId, name: peerId, state: 'serving', routable: true, slots: 4, queued: 0, running: 0, assigned: 0 };
}
