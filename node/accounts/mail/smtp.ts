/** SMTP mail transport. This is the only file that imports nodemailer. */
import { createTransport } from 'nodemailer';
import type { MailMessage, MailTransport } from './mail.js';

export interface SmtpOptions {
  /** Address of the SMTP server, as HOST:PORT. */
  server: string;
  security: 'starttls' | 'tls' | 'none';
  user: string | null;
  password: string | null;
  from: string;
}

/** Timeout for each SMTP step, so that an unresponsive server does not block the queue. */
const STEP_TIMEOUT_MS = 20_000;

export class Smtp implements MailTransport {
  private readonly transport: ReturnType<typeof createTransport>;

  constructor({ server, security, user, password, from }: SmtpOptions) {
    const { hostname, port } = new URL(`smtp://${server}`);
    this.transport = createTransport(
      {
        host: hostname.replace(/^\[|\]$/g, ''),
        port: Number(port),
        secure: security === 'tls',
        // Require STARTTLS, or a server or interceptor that omits it would receive everything in plain text.
        requireTLS: security === 'starttls',
        ignoreTLS: security === 'none',
        ...(user === null ? {} : { auth: { user, pass: password ?? '' } }),
        connectionTimeout: STEP_TIMEOUT_MS,
        greetingTimeout: STEP_TIMEOUT_MS,
        socketTimeout: STEP_TIMEOUT_MS,
        dnsTimeout: STEP_TIMEOUT_MS,
        disableFileAccess: true,
        disableUrlAccess: true,
      },
      { from },
    );
  }

  async carry({ id, to, subject, text, replyTo, until }: MailMessage): Promise<'accepted' | 'refused'> {
    try {
      const headers = { 'Auto-Submitted': 'auto-generated' };
      // Retries reuse the Message-ID so that mail clients deduplicate them. A new message with the same `id` has a
      // different `until` time, and so a new Message-ID.
      const messageId = `<${id}.${until}@galaxy-node>`;
      await this.transport.sendMail({ to, subject, text, headers, messageId, ...(replyTo ? { replyTo } : {}) });
      return 'accepted';
    } catch (error) {
      const { code, responseCode } = error as { code?: string; responseCode?: number };
      // Only a 5xx about this message is permanent. The administrator can fix authentication and connection errors.
      const isFinal =
        (code === 'EENVELOPE' || code === 'EMESSAGE') && (responseCode === undefined || responseCode >= 500);
      if (isFinal) return 'refused';
      throw error;
    }
  }
}
