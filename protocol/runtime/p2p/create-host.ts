/**
 * How a process comes by a host, where it is given no other way. libp2p is loaded with the first one: a node that stands
 * alone starts sooner and smaller without it.
 */
import type { createLibp2pHost } from './libp2p-host.js';

export type CreateHost = typeof createLibp2pHost;

export const hostOnLibp2p: CreateHost = async (deps, options) =>
  (await import('./libp2p-host.js')).createLibp2pHost(deps, options);
