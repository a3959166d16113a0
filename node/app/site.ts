/** The state of a node's HTTP server, shared with the services that are built before the server. */

import type { Clock } from '../../protocol/runtime/clock.js';
import { createDeferred } from '../../protocol/runtime/waiting/deferred.js';
import type { RequestStartListener } from '../api/http/active-requests.js';
import type { NetworkAccountsClient, NetworkClientRef, UserRequestIngressSettings } from '../network/network-client.js';
import type { NodeOptions } from '../options.js';

interface NodeHttpUrlsAndActivityDeps {
  neighbours: NetworkClientRef<NetworkAccountsClient & UserRequestIngressSettings>;
  clock: Clock;
}

export class NodeHttpUrlsAndActivity {
  /** `opening.ended` resolves when the node starts to serve requests. */
  readonly opening = createDeferred();
  /** The URL that the HTTP server listens on. Empty until the server has started. */
  listenUrl = '';
  /** When the last request of a browser page ended, on the monotonic clock. */
  lastPolledAt: number | undefined;

  constructor(
    private readonly deps: NodeHttpUrlsAndActivityDeps,
    private readonly options: Pick<NodeOptions, 'publicUrl' | 'listen'>,
  ) {}

  /** Returns this node's own URL. */
  readonly nodeUrl = (): string => this.options.publicUrl ?? this.listenUrl;

  /** Returns the base URL for links sent to users: the network's address on a member, otherwise this node's. */
  readonly siteUrl = (): string =>
    this.deps.neighbours.now.networkUrl ??
    this.options.publicUrl ??
    (this.listenUrl || `http://${this.options.listen}`);

  readonly onRequest: RequestStartListener = ({ account, isPage, isWork }) => {
    const end = account === undefined ? undefined : this.deps.neighbours.now.asks(account, isWork);
    return () => {
      if (isPage) this.lastPolledAt = this.deps.clock.monotonic();
      end?.();
    };
  };

  onListening(url: string): void {
    this.listenUrl = url;
    if (this.options.publicUrl === 'listen') this.options.publicUrl = url;
  }
}
