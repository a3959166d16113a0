/** A TCP relay that delays and counts what a server sends. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export class SlowLink {
  /** The server's URL. It can be set after the relay listens, because the server must know the relay's address. */
  target = '';
  delayMs = 0;
  bytes = 0;
  private readonly sockets = new Set<Socket>();
  private readonly server = createServer((client) => this.relay(client));

  /** Resolves with the relay's URL. */
  async listen(host: string): Promise<string> {
    await once(this.server.listen(0, host), 'listening');
    return `http://${host}:${(this.server.address() as AddressInfo).port}`;
  }

  close(): void {
    for (const socket of this.sockets) socket.destroy();
    this.server.close();
  }

  private relay(client: Socket): void {
    const { hostname, port } = new URL(this.target);
    const upstream = connect(Number(port), hostname);
    for (const socket of [client, upstream]) {
      this.sockets.add(socket.setNoDelay());
      socket.on('error', () => socket.destroy()).once('close', () => this.sockets.delete(socket));
    }
    client.once('close', () => upstream.destroy()).pipe(upstream);
    let sent = Promise.resolve();
    const later = (act: () => void) => {
      const due = new Promise((resolve) => setTimeout(resolve, this.delayMs));
      sent = Promise.all([sent, due]).then(act);
    };
    upstream.on('data', (bytes: Buffer) => {
      this.bytes += bytes.length;
      later(() => client.write(bytes));
    });
    upstream.once('close', () => later(() => client.end()));
  }
}
