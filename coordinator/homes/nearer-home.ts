/** Chooses the node that a user's home page offers, because it is clearly nearer than the home. Pure. */
import type { LatLon } from '../members/location.js';
import {
  chooseBestNodeForUser,
  greatCircleKm,
  isOverloaded,
  type UserRoutingCandidateNode,
} from '../members/routing.js';

/** About 10 ms of round trip. A smaller gain is not felt, and within the error of a location database. */
const SAVED_KM_MIN = 700;

export function chooseNearerHome(
  { client, home }: { client: LatLon | undefined; home: string },
  nodes: readonly UserRoutingCandidateNode[],
): { node: string; km: number; homeKm: number } | undefined {
  const homeLocation = nodes.find(({ peerId }) => peerId === home)?.location;
  if (client === undefined || homeLocation === undefined) return undefined;
  const homeKm = greatCircleKm(client, homeLocation);
  const kmOf = ({ location }: UserRoutingCandidateNode) => (location ? greatCircleKm(client, location) : Infinity);
  const nearer = nodes
    .filter((node) => kmOf(node) <= Math.min(homeKm / 2, homeKm - SAVED_KM_MIN) && !node.isFull && !isOverloaded(node))
    // The move is made once and lasts, so neither a queue nor the copying of the log counts.
    .map((node) => ({ ...node, queued: 0, running: 0, assigned: 0, hasLog: undefined }));
  const chosen = chooseBestNodeForUser({ client }, nearer).node;
  const node = nearer.find(({ peerId }) => peerId === chosen);
  return node && { node: node.peerId, km: kmOf(node), homeKm };
}
