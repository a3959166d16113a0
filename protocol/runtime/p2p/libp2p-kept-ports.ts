/** Makes a TCP transport listen on the same port as at its last start, for addresses with port 0. */
import type { tcp } from '@libp2p/tcp';
import { multiaddr } from '@multiformats/multiaddr';
import type { ListenPortMemory } from './host.js';

type TcpTransportFactory = ReturnType<typeof tcp>;

const ANY_PORT = /\/tcp\/0(?=\/|$)/;

export function withKeptPorts(createTransport: TcpTransportFactory, ports: ListenPortMemory): TcpTransportFactory {
  return (components) => {
    const transport = createTransport(components);
    const createListener = transport.createListener.bind(transport);
    transport.createListener = (options) => {
      const listener = createListener(options);
      const listen = listener.listen.bind(listener);
      listener.listen = async (configured) => {
        const address = configured.toString();
        if (!ANY_PORT.test(address)) return listen(configured);
        const kept = ports.get(address);
        // Another program, or the original of a copied data folder, may have the port now.
        if (kept === undefined) await listen(configured);
        else await listen(multiaddr(address.replace(ANY_PORT, `/tcp/${kept}`))).catch(() => listen(configured));
        const [, port] = /\/tcp\/(\d+)/.exec(String(listener.getAddrs()[0])) ?? [];
        if (port !== undefined) ports.set(address, Number(port));
      };
      return listener;
    };
    return transport;
  };
}
