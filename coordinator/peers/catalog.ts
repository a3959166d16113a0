/**
 * The coordinator's handlers for `/galaxy/catalog/1`. A node may report on and query only the accounts whose home it
 * is.
 */
import { AdvertisedToolsAndReferenceData } from '../../protocol/account/catalog.js';
import { ADMITTING_INSTITUTIONS_MAX, toolAndReferenceCatalogCalls } from '../../protocol/calls/catalog.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import {
  type AccountDirectoryEntry,
  type CoordinatorAccountDirectory,
  getFailbackTarget,
} from '../directory/directory.js';
import type { AccountToolAndReferenceNeedsStore } from '../homes/demands.js';
import type { HomeNodeAssigner } from '../homes/homes.js';
import type { AccountMoveDecider } from '../homes/moves.js';
import type { ToolAndReferenceCatalogsByNode } from '../members/catalogs.js';
import { listInstitutionOffers } from '../members/institution-offers.js';
import type { LatLon } from '../members/location.js';
import type { MemberNodeRegistry } from '../members/registry.js';

export interface ToolCatalogRpcHandlerDeps {
  host: Pick<P2pHost, 'handle'>;
  directory: Pick<CoordinatorAccountDirectory, 'byId' | 'homeOf'>;
  catalogs: ToolAndReferenceCatalogsByNode;
  demands: AccountToolAndReferenceNeedsStore;
  moves: AccountMoveDecider;
  homes: Pick<HomeNodeAssigner, 'prepareMove'>;
  /** Locates a user's IP address. */
  locationOf: (address: string) => LatLon | undefined;
  registry: Pick<MemberNodeRegistry, 'get' | 'list'>;
  clock: Clock;
  log: Logger;
}

export async function serveToolCatalogRpc(deps: ToolCatalogRpcHandlerDeps): Promise<void> {
  const { directory, catalogs, demands, moves } = deps;
  const homedAt = async (peer: string, ids: string[]) => {
    const accounts = await Promise.all(ids.map((id) => directory.byId(id)));
    return accounts.filter((account): account is AccountDirectoryEntry => account?.home === peer);
  };
  await serveCalls(deps, 'catalog', [
    defineRpcHandler(toolAndReferenceCatalogCalls.advertise, async ({ catalog }, { peer }) => {
      catalogs.set(peer, new AdvertisedToolsAndReferenceData(Buffer.from(catalog, 'base64')));
      return {};
    }),
    defineRpcHandler(toolAndReferenceCatalogCalls.nodesWith, async ({ needs }, { peer }) => ({
      nodes: catalogs.nodesWith(needs, peer),
    })),
    defineRpcHandler(toolAndReferenceCatalogCalls.freeSlots, async () => ({
      nodes: deps.registry
        .list()
        .flatMap(({ record, load }) =>
          load ? { node: record.peerId, free: Math.max(0, load.slots - (load.slotsUsed ?? load.running)) } : [],
        ),
    })),
    defineRpcHandler(toolAndReferenceCatalogCalls.unique, async ({ needs }, { peer }) =>
      catalogs.uniqueTo(peer, needs),
    ),
    defineRpcHandler(toolAndReferenceCatalogCalls.report, async ({ reports }, { peer }) => {
      const own = reports.filter(({ account }) => directory.homeOf(account) === peer);
      await Promise.all(own.map((report) => demands.record(report)));
      return {};
    }),
    defineRpcHandler(toolAndReferenceCatalogCalls.requested, async ({ account: id, needs }, { peer }) => {
      const [account] = await homedAt(peer, [id]);
      return { moves: account !== undefined && (await moves.requested(account, needs)) };
    }),
    defineRpcHandler(toolAndReferenceCatalogCalls.moves, async ({ accounts, queued }, { peer }) => {
      const now: string[] = [];
      const later: string[] = [];
      for (const account of await homedAt(peer, accounts)) {
        const toVolunteers = queued?.includes(account.account) ? await moves.toIdleVolunteers(account) : undefined;
        if (toVolunteers === undefined && !(await moves.mayBecomeUrgent(account))) continue;
        const move = toVolunteers ?? (await moves.decide(account));
        const isDue = move.go && move.isUrgent && (await deps.homes.prepareMove(account, move.to));
        (isDue ? now : later).push(account.account);
      }
      return { now, later };
    }),
    defineRpcHandler(toolAndReferenceCatalogCalls.nearer, async ({ account: id, address }, { peer }) => {
      const [account] = await homedAt(peer, [id]);
      if (account === undefined) return {};
      const nearer = await moves.findNearerHome(account, deps.locationOf(address));
      return { ...getFailbackTarget(account), nearer };
    }),
    defineRpcHandler(toolAndReferenceCatalogCalls.admitting, async ({ domain }, { peer }) => {
      const own = deps.registry.get(peer)?.record.name;
      const offers = listInstitutionOffers(deps.registry.list(), [], domain).filter(
        ({ name, admission }) => name !== own && (admission === 'password' || admission === 'own-sign-in'),
      );
      return { institutions: offers.slice(0, ADMITTING_INSTITUTIONS_MAX).map(({ name, node }) => ({ name, node })) };
    }),
    defineRpcHandler(toolAndReferenceCatalogCalls.unserved, async ({ accounts }, { peer }) => {
      const unserved = [];
      for (const account of await homedAt(peer, accounts)) {
        const needs = await moves.lossOnLeaving(account);
        if (needs !== undefined) unserved.push({ account: account.account, username: account.username, needs });
      }
      return { accounts: unserved };
    }),
  ]);
}
