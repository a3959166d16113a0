/** A web site on a loopback address, from which a replayed node fetches a small table. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

export interface DownloadSite {
  url: string;
  close(): Promise<void>;
}

export async function startDownloadSite(host: string): Promise<DownloadSite> {
  const server = createServer((_request, response) => {
    response.setHeader('content-type', 'text/plain');
    response.setHeader('content-disposition', 'attachment; filename="served.txt"');
    response.end('chr1\t10\t20\n');
  });
  await once(server.listen(0, host), 'listening');
  return {
    url: `http://${host}:${(server.address() as AddressInfo).port}`,
    close: async () => {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}
