/**
 * The path at which a node notes that a browser came through the network's address. Only such a visitor is offered other
 * institutions; at a node's own address, the visitor has already chosen.
 */
export const NETWORK_VISIT_PATH = '/galaxy-node/visit';
