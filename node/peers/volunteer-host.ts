/**
 * A sponsor's host for volunteers. It is separate from the members' host, has its own key, and listens nowhere: the web
 * server hands it WebSockets. Only the protocols registered here exist for a volunteer. See
 * docs/design/protocol/volunteer.md.
 */

import type { z } from 'zod';
import type { BlobServerDeps } from '../../protocol/blobs/serve.js';
import { serveBlobs } from '../../protocol/blobs/serve.js';
import { readWholeFileResuming } from '../../protocol/blobs/whole-files.js';
import type { LendingRejection } from '../../protocol/calls/lending.js';
import {
  assignVolunteerJobCall,
  enrolVolunteerCall,
  probeVolunteerCall,
  readVolunteerConsoleCall,
  recallVolunteerJobCall,
  reportVolunteerCall,
  type VolunteerJobKind,
  type VolunteerReport,
  type VolunteerReportResponse,
  volunteerGaveUpCall,
  volunteerResultCall,
} from '../../protocol/calls/volunteer.js';
import { describeSponsorProgramsCall, requestVolunteerBundleCall } from '../../protocol/calls/volunteer-supply.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHostFactory } from '../../protocol/runtime/p2p/create-host.js';
import type { P2pConnection, P2pHost } from '../../protocol/runtime/p2p/host.js';
import { p2pHostErrors } from '../../protocol/runtime/p2p/host-errors.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import type { NodeKey } from '../../protocol/trust/identity.js';
import {
  callPeer,
  defineRpcHandler,
  type RpcHandler,
  type RpcMethodDefinition,
  serveCalls,
  withCallerCheck,
} from '../../protocol/wire/rpc.js';
import { sponsorErrors } from '../jobs/volunteers/errors.js';
import { VOLUNTEER_SILENCE_MS, type VolunteerClient } from '../jobs/volunteers/presence.js';
import { VOLUNTEERS_MAX } from '../jobs/volunteers/registry.js';
import type { VolunteerSponsor } from '../jobs/volunteers/sponsor.js';
import type { VolunteerSupplier } from '../network/bundles/volunteer-supplier.js';
import { recognisePreviousVolunteer } from './previous-release.js';

/** A peer that is not an active or suspended volunteer after this long is disconnected. */
const VISIT_MS = 15_000;
const CONSOLE_MS = 3000;
const CONSOLE_BYTES_MAX = 128 * 1024;

export interface VolunteerHostDeps {
  key: NodeKey;
  createHost: P2pHostFactory;
  sponsor(): VolunteerSponsor;
  supplier: VolunteerSupplier;
  blobs: BlobServerDeps['blobs'];
  clock: Clock;
  log: Logger;
}

export class VolunteerHost implements LifecycleService, VolunteerClient {
  private readonly background: BackgroundTasks;
  private readonly visits = new Map<string, AbortController>();
  /**
   * The connection of each volunteer's last accepted report. Calls use no other, because that may be broken, or lead to
   * a copy of the volunteer's folder.
   */
  private readonly accepted = new Map<string, { connection: P2pConnection; knowsOfDrain: boolean }>();
  private readonly changes = new Listeners();
  private opening: Promise<P2pHost> | undefined;

  constructor(private readonly deps: VolunteerHostDeps) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  /** Starts the host at its first use, so that a node without volunteers never loads it. */
  open(): Promise<P2pHost> {
    this.background.signal.throwIfAborted();
    this.opening ??= this.createHost().catch((error: unknown) => {
      this.opening = undefined;
      throw error;
    });
    return this.opening;
  }

  async stop(): Promise<void> {
    const stopped = this.background.stop();
    for (const visit of this.visits.values()) visit.abort();
    await stopped;
    await (await this.opening?.catch(() => undefined))?.stop();
  }

  probe: VolunteerClient['probe'] = async (peer, kind, signal) => {
    this.deps.supplier.allow(peer, kind);
    return printable(await this.call(peer, probeVolunteerCall, kind, signal));
  };

  assign: VolunteerClient['assign'] = async (peer, assignment, signal) =>
    printable(await this.call(peer, assignVolunteerJobCall, assignment, signal));

  recall: VolunteerClient['recall'] = async (peer, run, signal) => {
    await this.call(peer, recallVolunteerJobCall, run, signal);
  };

  readConsole: VolunteerClient['readConsole'] = (peer, job, log, { position, length }) =>
    runWithTimeout(this.deps.clock, CONSOLE_MS, undefined, async (limit) => {
      const request = { job, log, position, length: Math.min(length, CONSOLE_BYTES_MAX) };
      return (await this.call(peer, readVolunteerConsoleCall, request, limit)).text;
    });

  readFile(peer: string, blob: string, signal: AbortSignal): AsyncIterable<Uint8Array> {
    const untilConnected = async (limit: AbortSignal) => {
      while (!this.accepted.get(peer)?.connection.isOpen()) await this.changes.next(limit);
      return this.requireConnection(peer);
    };
    return readWholeFileResuming({ untilConnected, clock: this.deps.clock }, peer, blob, signal);
  }

  /** Waits until each connected volunteer has learnt of the drain from the response to a report, or is silent. */
  async untilDrainAnnounced(signal: AbortSignal): Promise<void> {
    await runWithTimeout(this.deps.clock, VOLUNTEER_SILENCE_MS, signal, async (limit) => {
      for (const peer of this.accepted.keys())
        while (this.accepted.get(peer)?.knowsOfDrain === false) await this.changes.next(limit);
    }).catch(() => {});
  }

  private async call<Req extends z.ZodType, Res extends z.ZodType>(
    peer: string,
    method: RpcMethodDefinition<Req, Res>,
    request: z.input<Req>,
    signal: AbortSignal,
  ): Promise<z.output<Res>> {
    const { clock } = await this.open();
    return callPeer(this.requireConnection(peer), peer, method, request, signal, clock);
  }

  private requireConnection(peer: string): P2pConnection {
    const connection = this.accepted.get(peer)?.connection;
    if (connection === undefined) throw p2pHostErrors('not-connected', { peer });
    return connection;
  }

  private report(peer: string, report: VolunteerReport, connection: P2pConnection): VolunteerReportResponse {
    const previous = this.accepted.get(peer)?.connection;
    // The host announces only the end of a peer's last connection.
    if (previous?.isOpen() === false) this.disconnected(peer);
    const response = this.deps.sponsor().report(peer, {
      ...report,
      release: withoutControlCharacters(report.release),
      pause: report.pause && withoutControlCharacters(report.pause),
    });
    this.accepted.set(peer, { connection, knowsOfDrain: response.isDraining === true });
    // Closing moves stalled transfers to the new connection. Outdated copies have no `instance`, and would keep
    // displacing each other.
    if (previous !== connection && report.instance !== undefined) previous?.close();
    this.changes.tell();
    return response;
  }

  /**
   * Refuses an outdated volunteer. If a sponsor before 0.7.0 had the last contact, this waits for the report that a
   * volunteer sends after connecting. Strangers and revoked machines pass, because every handler denies them.
   * @throws `sponsor/outdated`
   */
  private async admit(peer: string, signal: AbortSignal): Promise<void> {
    const sponsor: VolunteerSponsor = this.deps.sponsor();
    if ((sponsor.registry.get(peer)?.standing ?? 'revoked') === 'revoked') return;
    if (sponsor.releaseOf(peer) === undefined)
      await runWithTimeout(this.deps.clock, VOLUNTEER_SILENCE_MS, signal, async (limit) => {
        while (sponsor.releaseOf(peer) === undefined) await this.changes.next(limit);
      });
    sponsor.requireSupported(sponsor.releaseOf(peer));
  }

  private disconnected(peer: string): void {
    this.accepted.delete(peer);
    this.deps.sponsor().disconnected(peer);
    // The volunteer is probed again after it has reconnected.
    this.deps.supplier.forget(peer);
    this.changes.tell();
  }

  private async createHost(): Promise<P2pHost> {
    const { key, createHost, blobs, supplier, clock, log } = this.deps;
    const sponsor = this.deps.sponsor();
    const host = await createHost(
      { key, gate: sponsor, check: undefined, clock, log },
      { listen: [], announce: [], keptPorts: undefined, gossip: false, dht: false, peersMax: 2 * VOLUNTEERS_MAX },
    );
    host.onPeer(({ peer, connected }) => this.onPeer(host, peer, connected));
    const onlyConnection: P2pConnection = { openStream: host.openStream.bind(host), isOpen: () => true, close() {} };
    await serveCalls(
      { host, clock, log },
      'volunteer',
      [
        defineRpcHandler(reportVolunteerCall, async (report, { peer, connection = onlyConnection }) =>
          this.report(peer, report, connection),
        ),
        defineRpcHandler(enrolVolunteerCall, async (request, { peer, signal, connection = onlyConnection }) => {
          const probe = (kind: VolunteerJobKind) => callPeer(connection, peer, probeVolunteerCall, kind, signal, clock);
          const release = request.release ?? (await recognisePreviousVolunteer(probe));
          return {
            name: await sponsor.enrol(peer, request.secret, request.name, release && withoutControlCharacters(release)),
          };
        }),
        // The two calls above state the release. A stream carries many calls, so each of the others is checked.
        ...[...createHandlers(sponsor), ...createSupplyHandlers(sponsor, supplier)].map(
          ({ def, handle }): RpcHandler => ({
            def,
            handle: (request, context) => this.admit(context.peer, context.signal).then(() => handle(request, context)),
          }),
        ),
      ],
      (peer) => sponsor.isActiveVolunteer(peer),
    );
    const checkedHost: BlobServerDeps['host'] = {
      handle: (protocol, limits, handler) =>
        host.handle(protocol, limits, async (stream, ended, connection) => {
          await this.admit(stream.remotePeer, ended);
          await handler(stream, ended, connection);
        }),
      roundTripMs: (peer) => host.roundTripMs?.(peer),
    };
    const denied = { allowed: false, reason: 'it is not an input of one of your jobs' } as const;
    const access: BlobServerDeps['access'] = {
      mayServe: (peer, blob) => (sponsor.mayRead(peer, blob) ? { allowed: true } : denied),
      whyNotGiven: async () => undefined,
      mayHold: () => ({ allowed: false, reason: 'a volunteer cannot store files on its sponsor' }),
    };
    const published: BlobServerDeps['published'] = {
      blobs: supplier.files.blobs,
      mayServe: (peer, blob) => sponsor.isActiveVolunteer(peer) && supplier.files.mayServe(peer, blob),
    };
    // No volunteer counts copies, so it need not know the store's id.
    await serveBlobs({ host: checkedHost, blobs, published, access, clock, log }, { storeId: '' });
    await host.start();
    return host;
  }

  private onPeer(host: P2pHost, peer: string, connected: boolean): void {
    const sponsor = this.deps.sponsor();
    this.visits.get(peer)?.abort();
    this.visits.delete(peer);
    if (!connected) {
      this.disconnected(peer);
      return;
    }
    const visit = new AbortController();
    this.visits.set(peer, visit);
    this.background.run('disconnecting a stranger', async (stopped) => {
      await sleep(this.deps.clock, VISIT_MS, visit.signal).catch(() => {});
      if (visit.signal.aborted || stopped.aborted) return;
      if ((sponsor.registry.get(peer)?.standing ?? 'revoked') === 'revoked') await host.disconnect(peer);
    });
  }
}

function createHandlers(sponsor: VolunteerSponsor): RpcHandler[] {
  return [
    defineRpcHandler(volunteerResultCall, async (result, { peer }) => ({
      isDone: await sponsor.result(peer, result),
    })),
    defineRpcHandler(volunteerGaveUpCall, async ({ job, reason, shortage }, { peer }) => {
      sponsor.gaveUp(peer, job, withoutControlCharacters(reason), shortage);
      return {};
    }),
  ];
}

function createSupplyHandlers(sponsor: VolunteerSponsor, supplier: VolunteerSupplier): RpcHandler[] {
  const handlers = [
    defineRpcHandler(requestVolunteerBundleCall, (item, { peer }) => supplier.provideBundle(peer, item)),
    defineRpcHandler(describeSponsorProgramsCall, (tool, { peer }) => supplier.describePrograms(peer, tool)),
  ];
  return withCallerCheck(handlers, (peer) => {
    if (!sponsor.isActiveVolunteer(peer)) throw sponsorErrors('not-enrolled');
  });
}

/** Removes control characters from a volunteer's reason, which is shown to users and in terminals. */
function printable({ refusal }: { refusal?: LendingRejection | undefined }): LendingRejection | undefined {
  return refusal && { of: refusal.of, reason: withoutControlCharacters(refusal.reason) };
}
