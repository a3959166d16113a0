/** A web site on a loopback address, from which a replayed node fetches small files. A recorded file must not change. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { gzipSync } from 'node:zlib';
import { buildTarArchive } from '../tar.js';

export interface DownloadSite {
  url: string;
  close(): Promise<void>;
}

/** Compresses without deflating, so that sizes and hashes do not depend on the version of zlib. */
const storeAsGzip = (content: string | Buffer) => gzipSync(content, { level: 0 });

const FILES: Record<string, string | Buffer> = {
  '/files/doses.csv': 'sample,dose\r\n"a, first",1.5\r\nb,20\r\nc,3\r\n',
  '/files/two%20words.fasta': '>one\nACGT\n>two\nGG\n',
  '/files/reads.fastq.gz': storeAsGzip('@one\nACGT\n+\nII#I\n'),
  '/files/samples.tar': buildTarArchive([
    { path: 'a.txt', text: 'first\n' },
    { path: 'b.txt', text: 'second\n' },
  ]),
};

function respond(path: string, response: ServerResponse): void {
  if (path === '/moved') response.writeHead(302, { location: '/files/doses.csv' }).end();
  else if (path.startsWith('/files/')) response.writeHead(path in FILES ? 200 : 404).end(FILES[path]);
  else {
    response.setHeader('content-type', 'text/plain');
    response.setHeader('content-disposition', 'attachment; filename="served.txt"');
    response.end('chr1\t10\t20\n');
  }
}

export async function startDownloadSite(host: string): Promise<DownloadSite> {
  const server = createServer(({ url = '' }, response) => respond(url.replace(/\?.*/, ''), response));
  await once(server.listen(0, host), 'listening');
  return {
    url: `http://${host}:${(server.address() as AddressInfo).port}`,
    close: async () => {
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}
