/**
 * Relays connections from a Unix socket into a network namespace. The first line names the target (`ADDRESS PORT`), and
 * the rest is forwarded.
 */
import { connect, createServer, type Socket } from 'node:net';

const server = createServer((inner: Socket) => {
  inner.on('error', () => inner.destroy());
  let head = Buffer.alloc(0);
  const onData = (bytes: Buffer) => {
    head = Buffer.concat([head, bytes]);
    const end = head.indexOf('\n');
    if (end < 0) return;
    inner.off('data', onData);
    inner.pause();
    const [host = '', port] = head.subarray(0, end).toString().split(' ');
    const outer = connect(Number(port), host).setNoDelay();
    outer.on('error', () => inner.destroy());
    inner.on('close', () => outer.destroy());
    outer.write(head.subarray(end + 1));
    inner.pipe(outer).pipe(inner);
  };
  inner.on('data', onData);
});
server.listen(process.argv[2], () => process.stdout.write('ready\n'));
