/** The way to an SMTP server, by nodemailer: its only importer. */
import { createTransport } from 'nodemailer';
import type { Carrier, Letter } from './mail.js';

export interface SmtpOptions {
  /** HOST:PORT. */
  server: string;
  security: 'starttls' | 'tls' | 'none';
  user: string | null;
  password: string | null;
  from: string;
}

/** For each step; a server that says nothing must not hold up the letters behind. */
const STEP_MS = 20_000;

export class Smtp implements Carrier {
  private readonly transport: ReturnType<typeof createTransport>;

  constructor({ server, security, user, password, from }: SmtpOptions) {
    const { hostname, port } = new URL(`smtp://${server}`);
    this.transport = createTransport(
      {
        host: hostname.replace(/^\[|\]$/g, ''),
        port: Number(port),
        secure: security === 'tls',
        // Without this a server that does not offer it, or somebody between, would get everything in the clear.
        requireTLS: security === 'starttls',
        ignoreTLS: security === 'none',
        ...(user === null ? {} : { auth: { user, pass: password ?? '' } }),
        connectionTimeout: STEP_MS,
        greetingTimeout: STEP_MS,
        socketTimeout: STEP_MS,
        dnsTimeout: STEP_MS,
        disableFileAccess: true,
        disableUrlAccess: true,
      },
      { from },
    );
  }

  async carry({ id, to, subject, text, replyTo, until }: Letter): Promise<'accepted' | 'refused'> {
    try {
      const headers = { 'Auto-Submitted': 'auto-generated' };
      // The same letter sent again has the same id, so that mail programs show it once; the next one about the same has another.
      const messageId = `<${id}.${until}@galaxy-node>`;
      await this.transport.sendMail({ to, subject, text, headers, messageId, ...(replyTo ? { replyTo } : {}) });
      return 'accepted';
    } catch (error) {
      const { code, responseCode } = error as { code?: string; responseCode?: number };
      // 5xx about this letter. What is wrong with the sign-in or the connection may be mended by the administrator.
      const isFinal =
        (code === 'EENVELOPE' || code === 'EMESSAGE') && (responseCode === undefined || responseCode >= 500);
      if (isFinal) return 'refused';
      throw error;
    }
  }
}
