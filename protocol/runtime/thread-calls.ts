/**
 * Calls between two threads, in both directions and in order. The calls and responses of one tick share a message,
 * because waking a thread costs more than copying the data. Domain errors keep their codes.
 */
import { asError, DomainError } from './errors.js';

/** The functions that one thread offers to the other. Arguments and results must survive structured cloning. */
export type ThreadHandlers = Record<string, (...args: never[]) => unknown>;

/** Structured cloning keeps only an error's message and stack, so the other fields are sent beside it. */
export interface ClonedError {
  message: string;
  stack: string | undefined;
  domain: Pick<DomainError, 'code' | 'kind' | 'mend' | 'data'> | undefined;
}

export type ThreadMessage =
  | [type: 'call', id: number | undefined, name: string, args: unknown[]]
  | [type: 'result', id: number, value: unknown]
  | [type: 'error', id: number, error: ClonedError];

export function toClonedError(thrown: unknown): ClonedError {
  const error = asError(thrown);
  const { message, stack } = error;
  if (!(error instanceof DomainError)) return { message, stack, domain: undefined };
  const { code, kind, mend, data } = error;
  return { message, stack, domain: { code, kind, mend, data } };
}

export function fromClonedError({ domain, ...texts }: ClonedError): Error {
  const error = domain ? new DomainError(domain.code, { ...domain, say: '' }, domain.data) : new Error();
  return Object.assign(error, domain, texts);
}

export class ThreadCalls<Remote extends ThreadHandlers> {
  private readonly pending = new Map<number, { resolve(value: unknown): void; reject(error: Error): void }>();
  private readonly outgoing: ThreadMessage[] = [];
  private lastId = 0;
  private closedBy: Error | undefined;

  constructor(private readonly port: { postMessage(messages: ThreadMessage[]): void }) {}

  call<Name extends keyof Remote & string>(
    name: Name,
    ...args: Parameters<Remote[Name]>
  ): Promise<Awaited<ReturnType<Remote[Name]>>> {
    return new Promise((resolve, reject) => {
      if (this.closedBy) throw this.closedBy;
      this.pending.set(++this.lastId, { resolve, reject });
      this.send(['call', this.lastId, name, args]);
    });
  }

  /** Calls a function whose outcome is not needed. */
  notify<Name extends keyof Remote & string>(name: Name, ...args: Parameters<Remote[Name]>): void {
    this.send(['call', undefined, name, args]);
  }

  /** Processes what the other thread has sent. Handlers start synchronously, in the order of the calls. */
  dispatch(messages: readonly ThreadMessage[], handlers: ThreadHandlers): void {
    for (const message of messages) {
      if (this.closedBy) return;
      if (message[0] === 'call') {
        const [, id, name, args] = message;
        void this.respond(id, () => (handlers[name] as (...args: unknown[]) => unknown)(...args));
        continue;
      }
      const caller = this.pending.get(message[1]);
      this.pending.delete(message[1]);
      if (message[0] === 'result') caller?.resolve(message[2]);
      else caller?.reject(fromClonedError(message[2]));
    }
  }

  /** Rejects the pending and all later calls, and ignores whatever the other thread still sends. */
  close(reason: Error): void {
    this.closedBy ??= reason;
    for (const { reject } of this.pending.values()) reject(reason);
    this.pending.clear();
  }

  private async respond(id: number | undefined, handle: () => unknown): Promise<void> {
    try {
      const value = await handle();
      if (id !== undefined) this.send(['result', id, value]);
    } catch (error) {
      if (id !== undefined) this.send(['error', id, toClonedError(error)]);
    }
  }

  private send(message: ThreadMessage): void {
    if (this.closedBy || this.outgoing.push(message) > 1) return;
    process.nextTick(() => this.port.postMessage(this.outgoing.splice(0)));
  }
}
