/** The default host factory. It loads libp2p lazily, so that a standalone node starts faster and uses less memory. */
import type { createLibp2pHost } from './libp2p-host.js';

export type P2pHostFactory = typeof createLibp2pHost;

export const createDefaultLibp2pHost: P2pHostFactory = async (deps, options) =>
  (await import('./libp2p-host.js')).createLibp2pHost(deps, options);
