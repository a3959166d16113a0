/** What a sponsor knows of its volunteers from their reports: who is there, and which files and tools each has. */

import type { LendingRejection } from '../../../protocol/calls/lending.js';
import {
  VOLUNTEER_REPORT_INTERVAL_MS,
  VOLUNTEER_REPORTED_FILES_MAX,
  type VolunteerAssignment,
  type VolunteerJobKind,
  type VolunteerReport,
  type VolunteerRunRef,
} from '../../../protocol/calls/volunteer.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { JobConsoleTextRange } from '../job.js';
import { JobLendingRejectionCache } from '../lending/refusals.js';

/** A volunteer that has not reported for this long gets no jobs. */
export const VOLUNTEER_SILENCE_MS = 3 * VOLUNTEER_REPORT_INTERVAL_MS + 1000;

/** The calls from a sponsor to its volunteers. */
export interface VolunteerClient {
  probe(peer: string, kind: VolunteerJobKind, signal: AbortSignal): Promise<LendingRejection | undefined>;
  assign(peer: string, assignment: VolunteerAssignment, signal: AbortSignal): Promise<LendingRejection | undefined>;
  recall(peer: string, run: VolunteerRunRef, signal: AbortSignal): Promise<void>;
  readConsole(
    peer: string,
    job: string,
    log: 'stdout' | 'stderr',
    range: JobConsoleTextRange,
  ): Promise<string | undefined>;
  readFile(peer: string, blob: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
}

export interface PresentVolunteer {
  peer: string;
  report: Omit<VolunteerReport, 'files' | 'runs' | 'paused'>;
  /** When it last reported, on the monotonic clock. */
  heardAt: number;
  isConnected: boolean;
  /** The files that it probably has, oldest first. */
  files: Set<string>;
  /** Its answers to probes, until it installs something. */
  answers: { confirmed: Set<string>; refusals: JobLendingRejectionCache };
}

export class VolunteerPresence {
  readonly changes = new Listeners();
  private readonly present = new Map<string, PresentVolunteer>();
  /** The number of connected volunteers that have each file. */
  private readonly holderCounts = new Map<string, number>();

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'> }) {}

  get(peer: string): PresentVolunteer | undefined {
    return this.present.get(peer);
  }

  /** Returns the volunteers that are connected and reporting. */
  list(): PresentVolunteer[] {
    const now = this.deps.clock.monotonic();
    return [...this.present.values()].filter((one) => one.isConnected && now - one.heardAt < VOLUNTEER_SILENCE_MS);
  }

  /** Whether another start of the program is reporting under the same key. */
  isTaken(peer: string, { instance }: VolunteerReport): boolean {
    const known = this.present.get(peer);
    if (!known?.isConnected || known.report.instance === instance) return false;
    return this.deps.clock.monotonic() - known.heardAt < VOLUNTEER_SILENCE_MS;
  }

  hear(peer: string, { files, runs: _, paused: __, ...report }: VolunteerReport): void {
    const known = this.present.get(peer);
    const isSame = known?.isConnected && known.report.toolsRevision === report.toolsRevision;
    const answers = isSame
      ? known.answers
      : { confirmed: new Set<string>(), refusals: new JobLendingRejectionCache(this.deps) };
    const heardAt = this.deps.clock.monotonic();
    // Free space changes all the time, and the assigner's polling notices that.
    const isNews =
      !isSame ||
      heardAt - known.heardAt >= VOLUNTEER_SILENCE_MS ||
      known.report.pause !== report.pause ||
      known.report.slots !== report.slots;
    const next = { peer, report, heardAt, isConnected: true, answers };
    const volunteer = Object.assign(known ?? { files: new Set<string>() }, next);
    this.present.set(peer, volunteer);
    if (files !== undefined) {
      this.forgetFiles(volunteer, [...volunteer.files]);
      this.addFiles(peer, files);
    }
    if (isNews) this.changes.tell();
  }

  disconnect(peer: string): void {
    const volunteer = this.present.get(peer);
    if (volunteer === undefined) return;
    volunteer.isConnected = false;
    this.forgetFiles(volunteer, [...volunteer.files]);
  }

  addFiles(peer: string, blobs: Iterable<string>): void {
    const volunteer = this.present.get(peer);
    if (!volunteer?.isConnected) return;
    const { files } = volunteer;
    for (const blob of blobs) {
      if (!files.delete(blob)) this.holderCounts.set(blob, (this.holderCounts.get(blob) ?? 0) + 1);
      files.add(blob);
      if (files.size > VOLUNTEER_REPORTED_FILES_MAX)
        this.forgetFiles(volunteer, [files.values().next().value as string]);
    }
  }

  isOnAnyVolunteer(blob: string): boolean {
    return this.holderCounts.has(blob);
  }

  private forgetFiles({ files }: Pick<PresentVolunteer, 'files'>, blobs: readonly string[]): void {
    for (const blob of blobs) {
      files.delete(blob);
      const others = (this.holderCounts.get(blob) ?? 1) - 1;
      if (others > 0) this.holderCounts.set(blob, others);
      else this.holderCounts.delete(blob);
    }
  }
}
