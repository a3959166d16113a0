/** A minimal SMTP server on loopback that records the messages it receives. */
import { createServer, type Socket } from 'node:net';

export interface SmtpServer {
  address: string;
  /** All command lines received from clients. */
  said: string[];
  letters: { to: string[]; text: string }[];
  /** If set, the error response to the command `refuseAt`. */
  refuse: string | undefined;
  refuseAt: string;
  /** Resolves when `count` messages have been received. */
  received(count: number): Promise<void>;
  close(): Promise<void>;
}

export async function openSmtpServer(): Promise<SmtpServer> {
  const waiting: { count: number; resolve: () => void }[] = [];
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket)).on('error', () => {});
    handleSession(socket, smtp, () => {
      for (const one of waiting) if (smtp.letters.length >= one.count) one.resolve();
    });
  });
  const smtp: SmtpServer = {
    address: '',
    said: [],
    letters: [],
    refuse: undefined,
    refuseAt: 'RCPT',
    received: (count) =>
      new Promise((resolve) => (smtp.letters.length >= count ? resolve() : waiting.push({ count, resolve }))),
    close: () =>
      new Promise((resolve) => {
        for (const socket of sockets) socket.destroy();
        server.close(() => resolve());
      }),
  };
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  smtp.address = `127.0.0.1:${(server.address() as { port: number }).port}`;
  return smtp;
}

function handleSession(socket: Socket, smtp: SmtpServer, onMessage: () => void): void {
  let rest = '';
  let to: string[] = [];
  let text: string[] | undefined;
  const respond = (line: string): string => {
    const verb = line.split(/[ :]/)[0]?.toUpperCase();
    if (verb === 'EHLO') return '250-loopback\r\n250 AUTH PLAIN';
    if (verb === 'STARTTLS') return '502 not implemented';
    if (verb === 'AUTH') return '235 welcome';
    if (verb === smtp.refuseAt && smtp.refuse) return smtp.refuse;
    if (verb === 'RCPT') to.push(/<(.*)>/.exec(line)?.[1] ?? '');
    if (verb === 'DATA') text = [];
    return verb === 'DATA' ? '354 go on' : '250 ok';
  };
  socket.write('220 loopback\r\n');
  socket.on('data', (bytes) => {
    const lines = (rest + bytes.toString()).split('\r\n');
    rest = lines.pop() ?? '';
    for (const line of lines) {
      if (text === undefined) {
        smtp.said.push(line);
        socket.write(`${respond(line)}\r\n`);
      } else if (line === '.') {
        smtp.letters.push({ to, text: text.join('\n') });
        to = [];
        text = undefined;
        socket.write('250 taken\r\n');
        onMessage();
      } else text.push(line);
    }
  });
}
