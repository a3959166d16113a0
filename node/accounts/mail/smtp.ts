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
/** Enhanced status codes (RFC 3463) for a bad recipient, an unusable mailbox, and a message's size or content. */
const UNDELIVERABLE_STATUS = /^5\.(1\.([1-46]|10)|2\.[1-3]|3\.4|6\.\d+)$/;
/** Servers without enhanced status codes use 550 both for unknown recipients and for these problems. */
const SETUP_WORDS = /relay|rcpthosts|auth|sender|helo|tls|denied|blocked|prohibit|policy/i;

interface SmtpFailure {
  code?: string;
  command?: string;
  response?: string;
}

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

  async carry(
    { id, to, subject, text, replyTo, until }: MailMessage,
    onRejected?: (error: unknown) => void,
  ): Promise<'accepted' | 'refused'> {
    try {
      const headers = { 'Auto-Submitted': 'auto-generated' };
      // Retries reuse the Message-ID so that mail clients deduplicate them. A new message with the same `id` has a
      // different `until` time, and so a new Message-ID.
      const messageId = `<${id}.${until}@galaxy-node>`;
      await this.transport.sendMail({ to, subject, text, headers, messageId, ...(replyTo ? { replyTo } : {}) });
      return 'accepted';
    } catch (error) {
      if (!isUndeliverable(error as SmtpFailure)) throw error;
      onRejected?.(error);
      return 'refused';
    }
  }
}

/**
 * Whether the recipient or the content was rejected permanently. Servers also use 5xx for what the administrator can
 * fix, such as a missing password, a forbidden sender or no permission to relay, so unclear responses do not count.
 */
function isUndeliverable({ code, command, response }: SmtpFailure): boolean {
  if (code !== 'EENVELOPE' && code !== 'EMESSAGE') return false;
  if (response === undefined) return true;
  if (command === 'MAIL FROM') return false;
  const status = /^5\d\d[ -]#?(5\.\d+\.\d+)/.exec(response)?.[1];
  if (status !== undefined) return UNDELIVERABLE_STATUS.test(status);
  if (command !== 'RCPT TO') return response.startsWith('552');
  return /^(501|55[0-3])/.test(response) && !SETUP_WORDS.test(response.replace(/<[^>]*>/g, ''));
}
