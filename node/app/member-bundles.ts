/** Builds the services that exchange tools and reference data (network/bundles/). Part of the composition root. */
import type { Part } from '../../protocol/runtime/lifecycle.js';
import { type BundleSummary, signBundle } from '../../protocol/trust/bundle.js';
import { Bundles } from '../network/bundles/bundles.js';
import { Discovery } from '../network/bundles/discovery.js';
import { BundleInstaller, type InstallerDeps } from '../network/bundles/installer.js';
import { Subscriptions } from '../network/bundles/subscriptions.js';
import { BundleCalls } from '../peers/bundle-calls.js';
import type { Network } from '../peers/network.js';
import type { JoinedDeps } from './member-peers.js';

export type MemberBundles = ReturnType<typeof createBundles>;

export function createBundles(
  { core, domain, digest }: JoinedDeps,
  network: Network,
  advertise: InstallerDeps['advertise'],
) {
  const { options, live, folder, key, store } = core;
  const { clock, logger: log } = core.runtime;
  const { heldBundles: held, localTools: local } = domain;
  const { host, fastLane, members } = network;
  const peers = new BundleCalls({ host, peers: network.peers, clock, log });
  const discovery = new Discovery({ peers, held, members, log });
  const installer = new BundleInstaller(
    { host, fastLane, held, local, advertise, clock, log },
    live.follow(() => ({ dataFolder: folder.path, minFreeBytes: options['storage.minFreeBytes'] })),
  );
  const isServing = () => digest().state === 'serving';
  const subscriptions = new Subscriptions({ store, held, installer, discovery, peers, isServing, clock, log });
  const sign = (summary: BundleSummary) => {
    const self = members.get(key.peerId);
    if (self === undefined) throw new Error('cannot sign the bundle: this node has no network credential');
    return { institution: self.credential.name, publisher: key.peerId, signed: signBundle(key, self.token, summary) };
  };
  const institutions = () => members.list().map(({ name }) => name);
  const parts: [string, Part][] = [
    ['bundle installer', installer],
    ['subscriptions', subscriptions],
    ['bundle calls', { start: () => peers.serve(discovery, subscriptions) }],
  ];
  return {
    commands: new Bundles({ held, local, installer, discovery, subscriptions, peers, sign, institutions }),
    leaving: { held, discovery, peers },
    parts,
  };
}
