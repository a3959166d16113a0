/** Lets a bare host pass the release check, for peers that the demo and the tests play themselves. */
import { exchangeReleasesCall } from '../../protocol/calls/release.js';
import { silentLogger as log } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';

/** Makes the host state the caller's own release and gate. Call it before the host connects. */
export async function echoReleases(host: P2pHost): Promise<void> {
  const echo = defineRpcHandler(exchangeReleasesCall, async (statement) => statement);
  await serveCalls({ host, clock: host.clock, log }, 'release', [echo]);
}
