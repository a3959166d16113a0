/** Builds the services that exchange tools and reference data (network/bundles/). Part of the composition root. */
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { signToolOrDataBundle, type ToolOrDataBundleSummary } from '../../protocol/trust/bundle.js';
import { ToolAndDataBundleService } from '../network/bundles/bundles.js';
import { ToolAndDataBundleDiscovery } from '../network/bundles/discovery.js';
import { ToolOrDataBundleInstaller, type ToolOrDataBundleInstallerDeps } from '../network/bundles/installer.js';
import { ToolAndDataBundleSubscriber } from '../network/bundles/subscriptions.js';
import { ToolAndDataBundleRpcEndpoint } from '../peers/bundle-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';

export type ToolAndDataBundleServices = ReturnType<typeof createToolAndDataBundleServices>;

export function createToolAndDataBundleServices(
  { core, domain, digest }: JoinedNodeServicesDeps,
  network: NodePeerNetwork,
  advertise: ToolOrDataBundleInstallerDeps['advertise'],
) {
  const { options, live, folder, key, store } = core;
  const { clock, logger: log } = core.runtime;
  const { heldBundles: held, localTools: local } = domain;
  const { host, fastLane, members } = network;
  const peers = new ToolAndDataBundleRpcEndpoint({ host, peers: network.peers, clock, log });
  const discovery = new ToolAndDataBundleDiscovery({ peers, held, members, log });
  const installer = new ToolOrDataBundleInstaller(
    { host, fastLane, held, local, advertise, clock, log },
    live.follow(() => ({ dataFolder: folder.path, minFreeBytes: options['storage.minFreeBytes'] })),
  );
  const isServing = () => digest().state === 'serving';
  const subscriptions = new ToolAndDataBundleSubscriber({
    store,
    held,
    installer,
    discovery,
    peers,
    isServing,
    clock,
    log,
  });
  const sign = (summary: ToolOrDataBundleSummary) => {
    const self = members.get(key.peerId);
    if (self === undefined) throw new Error('cannot sign the bundle: this node has no network credential');
    return {
      institution: self.credential.name,
      publisher: key.peerId,
      signed: signToolOrDataBundle(key, self.token, summary),
    };
  };
  const institutions = () => members.list().map(({ name }) => name);
  const parts: [string, LifecycleService][] = [
    ['bundle installer', installer],
    ['subscriptions', subscriptions],
    ['bundle calls', { start: () => peers.serve(discovery, subscriptions) }],
  ];
  return {
    commands: new ToolAndDataBundleService({
      held,
      local,
      installer,
      discovery,
      subscriptions,
      peers,
      sign,
      institutions,
    }),
    leaving: { held, discovery, peers },
    parts,
  };
}
