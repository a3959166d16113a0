/** Builds the services that exchange tools and reference data (network/bundles/). Part of the composition root. */
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { type BundleSummary, signBundle } from '../../protocol/trust/bundle.js';
import { BundleService } from '../network/bundles/bundles.js';
import { BundleDiscovery } from '../network/bundles/discovery.js';
import { BundleInstaller, type BundleInstallerDeps } from '../network/bundles/installer.js';
import { BundleSubscriber } from '../network/bundles/subscriptions.js';
import { BundleRpcEndpoint } from '../peers/bundle-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { MemberServicesDeps } from './member-peers.js';

export type MemberBundleServices = ReturnType<typeof createBundleServices>;

export function createBundleServices(
  { core, domain, digest }: MemberServicesDeps,
  network: NodePeerNetwork,
  advertise: BundleInstallerDeps['advertise'],
) {
  const { options, live, folder, key, store } = core;
  const { clock, logger: log } = core.runtime;
  const { heldBundles: held, localTools: local } = domain;
  const { host, fastLane, members } = network;
  const peers = new BundleRpcEndpoint({ host, peers: network.peers, clock, log });
  const discovery = new BundleDiscovery({ peers, held, members, log });
  const installer = new BundleInstaller(
    { host, fastLane, held, local, advertise, clock, log },
    live.follow(() => ({ dataFolder: folder.path, minFreeBytes: options['storage.minFreeBytes'] })),
  );
  const isServing = () => digest().state === 'serving';
  const subscriptions = new BundleSubscriber({ store, held, installer, discovery, peers, isServing, clock, log });
  const sign = (summary: BundleSummary) => {
    const self = members.get(key.peerId);
    if (self === undefined) throw new Error('cannot sign the bundle: this node has no network credential');
    return { institution: self.credential.name, publisher: key.peerId, signed: signBundle(key, self.token, summary) };
  };
  const institutions = () => members.list().map(({ name }) => name);
  const parts: [string, LifecycleService][] = [
    ['bundle installer', installer],
    ['subscriptions', subscriptions],
    ['bundle calls', { start: () => peers.serve(discovery, subscriptions) }],
  ];
  return {
    commands: new BundleService({ held, local, installer, discovery, subscriptions, peers, sign, institutions }),
    leaving: { held, discovery, peers },
    parts,
  };
}
