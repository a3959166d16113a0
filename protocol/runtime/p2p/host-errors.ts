/** Errors of listening, connecting and opening streams, shared by all `P2pHost` implementations. */
import { defineErrors } from '../errors.js';

export const p2pHostErrors = defineErrors('host', {
  unreachable: {
    kind: 'unavailable',
    say: 'The peer {peer} cannot be reached: {reason}.',
    mend: 'The connection is retried automatically. Check that the peer is running and that the firewall allows outgoing connections.',
  },
  refused: {
    kind: 'forbidden',
    say: 'The peer {peer} rejected the connection from this node.',
    mend: 'If this node has just joined, wait a few seconds until all peers know it. Otherwise check the clocks of both machines, because a wrong one makes a credential look expired. If this node was revoked, it must join again.',
  },
  'not-admitted': {
    kind: 'forbidden',
    say: 'The peer {peer} is not a member of this network.',
    mend: 'The peer must first join the network with an invitation.',
  },
  'bad-address': {
    kind: 'bad-request',
    say: '"{address}" is not an address of the peer {peer}.',
    mend: 'An address looks like /ip4/192.0.2.1/tcp/4001, with or without /p2p/ and the PeerId.',
  },
  'not-connected': {
    kind: 'unavailable',
    say: 'There is no connection to the peer {peer}.',
    mend: 'Connect to the peer first.',
  },
  'not-supported': {
    kind: 'unavailable',
    say: 'The peer {peer} does not support {protocol}.',
    mend: 'The peer runs a different version, or does not serve this protocol on this connection.',
  },
  'stream-failed': {
    kind: 'unavailable',
    say: 'Could not open a {protocol} stream to {peer}: {reason}.',
    mend: 'The request is retried automatically.',
  },
  'no-dht': { kind: 'internal', say: 'This host has no DHT.', mend: 'Use the host that members connect to.' },
  'cannot-listen': {
    kind: 'conflict',
    say: 'Cannot listen on the network addresses {addresses}: {reason}.',
    mend: 'Check the network.listen option, or lobby.listen on a coordinator.',
  },
  'port-taken': {
    kind: 'conflict',
    say: 'The network address {addresses} is already in use.',
    mend: 'Stop the program that uses it, or set another port in network.listen (or lobby.listen on a coordinator). Port 0 selects a free port.',
  },
  stopped: { kind: 'unavailable', say: 'The peer-to-peer host is not running.', mend: 'Start it first.' },
});
