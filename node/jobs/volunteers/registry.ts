/**
 * A sponsor's durable records: invitations, volunteers, and what checks have shown of each tool. They are kept in
 * memory, and a change is visible only after its fsync.
 *
 * A backup may predate a revocation, so after a restore invitations are void and volunteers are suspended.
 */

import { hash } from 'node:crypto';
import type { JobRecord } from '../../../protocol/account/records.js';
import type { VolunteerStanding } from '../../../protocol/calls/volunteer.js';
import { canonicalJson } from '../../../protocol/log/canonical.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { hashInvitationSecret } from '../../../protocol/trust/invitation.js';
import { mapDataReferences } from '../../data/provenance/job-references.js';
import { JOB_DB_NAMESPACES } from '../namespaces.js';
import { sponsorErrors } from './errors.js';
import {
  addFinding,
  type CheckedToolRecord,
  type CheckFinding,
  countFaults,
  isBarred,
  STRIKES_MAX,
} from './verdicts.js';

export const VOLUNTEERS_MAX = 1000;
const RESTORED = 'its sponsor was restored from a backup, and the administrator has not reinstated it yet';

export interface InvitationRecord {
  /** The first digits of the secret's hash. */
  id: string;
  machinesLeft: number;
  expiresAt: number;
  /** If set, the volunteers run only jobs of this group's members. */
  group?: string | undefined;
  storeId: string;
}

/** A repeated difference, after which the machine's accepted results of that tool must be checked. */
export interface OwedAudit {
  /** The tool's key. */
  tool: string;
  /** The job that has differed, with the digest of its options and the part of its result. */
  account: string;
  job: string;
  options: string | undefined;
  part: string;
}

export interface VolunteerRecord {
  peer: string;
  name: string;
  group?: string | undefined;
  enrolledAt: number;
  /** The release that it ran at its last contact. Absent if that was with a sponsor before 0.7.0. */
  release?: string | undefined;
  standing: VolunteerStanding;
  /** Why it is suspended, as a clause. */
  reason?: string | undefined;
  /** Whether a check has confirmed one of its results since it was enrolled, reinstated or doubted. */
  hasPassed: boolean;
  /** Whether a check has begun that has not reached a verdict. */
  isCheckOwed: boolean;
  /** Whether it has passed a probe since it was enrolled or reinstated, and since its last difference. */
  isProbed?: boolean | undefined;
  /** Whether the owners of its unchecked results are still to be told that it was faulty. */
  owesWarnings?: boolean | undefined;
  /** The same for only those results that an audit has not confirmed. */
  hasSuspectResults?: boolean | undefined;
  audits?: OwedAudit[] | undefined;
  checks: number;
  jobs: number;
  coreSeconds: number;
  storeId: string;
}

export interface VolunteerRegistryDeps {
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  clock: Pick<Clock, 'now'>;
  random: Random;
  logger: Logger;
}

/** Identifies a tool's code for the record of its checks. */
export function getCheckedToolKey(job: { tool: string; toolVersion: string; toolCode?: string | undefined }): string {
  return JSON.stringify([job.tool, job.toolVersion, job.toolCode]);
}

/** Identifies a job's parameters, apart from which data it reads. */
export function digestJobOptions({ params }: Pick<JobRecord, 'params'>): string {
  return hash('sha256', canonicalJson(mapDataReferences(params, () => 'data')), 'base64url').slice(0, 16);
}

/**
 * Lists the volunteers that are not revoked, each with its last known release, from a store of any release.
 * Sponsors before 0.7.0 did not store that release, so it is then undefined.
 */
export async function listVolunteerVersions(
  store: Pick<KeyValueStore, 'iterate'>,
): Promise<{ name: string; version: string | undefined }[]> {
  const volunteers: VolunteerRecord[] = [];
  for await (const [key, bytes] of store.iterate(JOB_DB_NAMESPACES.volunteers))
    if (key.startsWith('volunteer/')) volunteers.push(parseStoredJson<unknown>(bytes) as VolunteerRecord);
  return volunteers.flatMap(({ name, release, standing }) =>
    standing === 'revoked' ? [] : { name, version: release },
  );
}

function getToolId(key: string): string {
  return JSON.parse(key)[0];
}

export class VolunteerRegistry {
  /** Tells of a volunteer that was enrolled or whose standing has changed. */
  readonly changes = new Listeners<VolunteerRecord>();
  /** Tells that an audit is owed. */
  readonly audited = new Listeners();
  /** Volunteers drop their users' files when this changes. */
  filesRevision = 0;
  private readonly invitations = new Map<string, InvitationRecord>();
  private readonly volunteers = new Map<string, VolunteerRecord>();
  private readonly tools = new Map<string, CheckedToolRecord>();
  private readonly mutex = new KeyedMutex();

  constructor(
    private readonly deps: VolunteerRegistryDeps,
    private readonly options: { storeId: string },
  ) {}

  async start(): Promise<void> {
    const { storeId } = this.options;
    for await (const [key, bytes] of this.deps.store.iterate(JOB_DB_NAMESPACES.volunteers)) {
      const [kind = '', id = ''] = key.split(/\/(.*)/s);
      const value = parseStoredJson<unknown>(bytes);
      if (kind === 'invitation') this.invitations.set(id, value as InvitationRecord);
      else if (kind === 'volunteer') this.volunteers.set(id, value as VolunteerRecord);
      else if (kind === 'tool') this.tools.set(id, value as CheckedToolRecord);
      else if (kind === 'files') this.filesRevision = value as number;
    }
    for (const one of this.list().filter((one) => one.storeId !== storeId && one.standing === 'active'))
      await this.update(one.peer, () => ({ standing: 'suspended', reason: RESTORED, storeId }));
  }

  get(peer: string): VolunteerRecord | undefined {
    return this.volunteers.get(peer);
  }

  list(): VolunteerRecord[] {
    return [...this.volunteers.values()];
  }

  /** Finds a volunteer by its name or PeerId. */
  find(name: string): VolunteerRecord | undefined {
    return this.get(name) ?? this.list().find((one) => one.name === name);
  }

  openInvitations(): InvitationRecord[] {
    return [...this.invitations.values()].filter((one) => this.whyClosed(one) === undefined);
  }

  /**
   * Creates an invitation, and returns it with its secret.
   * @throws `sponsor/too-many`
   */
  invite(terms: { machines: number; expiresAt: number; group?: string | undefined }) {
    return this.mutex.take('invitations', async () => {
      const { machines: machinesLeft, expiresAt, group } = terms;
      const invited = this.openInvitations().reduce((sum, one) => sum + one.machinesLeft, machinesLeft);
      if (this.list().filter(({ standing }) => standing !== 'revoked').length + invited > VOLUNTEERS_MAX)
        throw sponsorErrors('too-many', { max: VOLUNTEERS_MAX });
      const secret = randomHex(this.deps.random, 32);
      const hash = hashInvitationSecret(secret);
      const invitation = { id: hash.slice(0, 8), machinesLeft, expiresAt, group, storeId: this.options.storeId };
      await this.deps.store.commit([toRow(`invitation/${hash}`, invitation)]);
      this.invitations.set(hash, invitation);
      return { ...invitation, secret };
    });
  }

  /** Withdraws an invitation, and returns whether it existed. Machines that have used it stay. */
  withdraw(id: string): Promise<boolean> {
    return this.mutex.take('invitations', async () => {
      const [hash] = [...this.invitations].find(([, one]) => one.id === id) ?? [];
      if (hash === undefined) return false;
      await this.deps.store.commit([{ ns: JOB_DB_NAMESPACES.volunteers, key: `invitation/${hash}`, delete: true }]);
      return this.invitations.delete(hash);
    });
  }

  /**
   * Redeems an invitation. A machine that is enrolled already gets its record and uses up nothing.
   * @throws `sponsor/bad-invitation`, `sponsor/revoked`
   */
  enrol(peer: string, secret: string, wantedName: string, release: string): Promise<VolunteerRecord> {
    return this.mutex.take('invitations', async () => {
      const known = this.get(peer);
      if (known?.standing === 'revoked') throw sponsorErrors('revoked', { name: known.name });
      if (known !== undefined) return known;
      const hash = hashInvitationSecret(secret);
      const invitation = this.invitations.get(hash);
      const reason = invitation === undefined ? 'it has been withdrawn' : this.whyClosed(invitation);
      if (invitation === undefined || reason !== undefined) throw sponsorErrors('bad-invitation', { reason });
      const used = { ...invitation, machinesLeft: invitation.machinesLeft - 1 };
      const volunteer: VolunteerRecord = {
        ...{ peer, name: this.findFreeName(wantedName), group: invitation.group, enrolledAt: this.deps.clock.now() },
        ...{ standing: 'active', hasPassed: false, isCheckOwed: false, storeId: this.options.storeId },
        ...{ release, checks: 0, jobs: 0, coreSeconds: 0 },
      };
      await this.deps.store.commit([toRow(`invitation/${hash}`, used), toRow(`volunteer/${peer}`, volunteer)]);
      this.invitations.set(hash, used);
      this.volunteers.set(peer, volunteer);
      this.changes.tell(volunteer);
      return volunteer;
    });
  }

  /** Changes a volunteer's record, in one batch with `also`. A revocation is never undone. */
  update(
    peer: string,
    change: (known: VolunteerRecord) => Partial<VolunteerRecord>,
    also: readonly KeyValueWriteOp[] = [],
  ): Promise<void> {
    return this.mutex.take(peer, async () => {
      const known = this.get(peer);
      if (known === undefined) return;
      const next = { ...known, ...change(known), ...(known.standing === 'revoked' && { standing: known.standing }) };
      await this.deps.store.commit([toRow(`volunteer/${peer}`, next), ...also]);
      this.volunteers.set(peer, next);
      if (next.standing !== known.standing || next.owesWarnings || next.hasSuspectResults) this.changes.tell(next);
    });
  }

  /**
   * Lets a volunteer work again, with all tools. It is probed and checked like a new one.
   * @throws `sponsor/revoked`
   */
  async reinstate({ peer, name, standing }: VolunteerRecord): Promise<void> {
    if (standing === 'revoked') throw sponsorErrors('revoked', { name });
    const { storeId } = this.options;
    await this.forgetEvidence(peer);
    await this.update(peer, () => ({
      standing: 'active',
      reason: undefined,
      hasPassed: false,
      isProbed: false,
      storeId,
    }));
  }

  /** Suspends a faulty machine. The owners of its unchecked results are then warned. */
  async suspend(peer: string, reason: string): Promise<void> {
    await this.update(peer, () => ({ standing: 'suspended', reason: reason.slice(0, 400), owesWarnings: true }));
    this.deps.logger.warn({ volunteer: this.get(peer)?.name, reason }, 'suspended a volunteer');
    await this.forgetEvidence(peer);
  }

  /** Records what a check has shown, and suspends the machines that this proves faulty. */
  async addFinding({ peer, tool: key }: { peer: string; tool: string }, finding: CheckFinding): Promise<void> {
    // A faulty machine says nothing about a tool.
    await this.updateTool(key, async (known) =>
      this.get(peer)?.standing === 'suspended' ? known : addFinding(known, peer, finding),
    );
    const [tool, id] = [this.tool(key), getToolId(key)];
    if (finding.is === 'strike' || finding.is === 'difference')
      this.deps.logger.warn(
        { volunteer: this.get(peer)?.name, tool: id, part: finding.part },
        "a volunteer's result differs from two runs at this node",
      );
    // One machine's agreement can be the missing evidence against another.
    for (const [suspect, { doubt }] of Object.entries(tool.machines ?? {})) {
      if (countFaults(tool, suspect) === 0) continue;
      const faults = [...this.tools.values()].reduce((sum, one) => sum + countFaults(one, suspect), 0);
      const reason = `it differs from a node in several jobs of tools that other machines get right, last in ${id}, ${doubt?.part}`;
      if (faults >= STRIKES_MAX) await this.suspend(suspect, reason);
    }
  }

  async oweAudit(peer: string, audit: OwedAudit): Promise<void> {
    await this.update(peer, ({ audits = [] }) => ({
      audits: [...audits.filter(({ tool }) => tool !== audit.tool), audit],
    }));
    this.audited.tell();
  }

  /** Returns the ids of the tools in which a machine has differed from two runs at this node, but which it still gets. */
  listDoubtedTools(peer: string): string[] {
    return [...this.tools].flatMap(([key, tool]) =>
      tool.machines?.[peer]?.doubt?.differences && !isBarred(tool, peer) ? getToolId(key) : [],
    );
  }

  /** Returns the ids of the tools that each machine no longer gets, by its PeerId. */
  listBarredTools(): Map<string, string[]> {
    const barred = new Map<string, string[]>();
    for (const [key, tool] of this.tools)
      for (const peer of Object.keys(tool.machines ?? {}))
        if (isBarred(tool, peer)) barred.set(peer, [...(barred.get(peer) ?? []), getToolId(key)]);
    return barred;
  }

  tool(key: string): CheckedToolRecord {
    return this.tools.get(key) ?? {};
  }

  /** Changes a tool's record. Changes of one tool are made one after the other. */
  updateTool(key: string, change: (known: CheckedToolRecord) => Promise<CheckedToolRecord>): Promise<void> {
    return this.mutex.take(`tool/${key}`, async () => {
      const next = await change(this.tool(key));
      await this.deps.store.commit([toRow(`tool/${key}`, next)]);
      this.tools.set(key, next);
    });
  }

  /** Lists the tools that stay at nodes because of failed checks, each with its key. */
  listUnfitTools(): { key: string; id: string }[] {
    return [...this.tools].flatMap(([key, { state }]) => (state === 'unfit' ? { key, id: getToolId(key) } : []));
  }

  /** Makes every volunteer delete the users' files that it keeps, at its next report. */
  async dropFiles(): Promise<void> {
    if (this.volunteers.size === 0) return;
    // The time cannot repeat a revision that a restored backup has forgotten.
    const next = Math.max(this.filesRevision + 1, this.deps.clock.now());
    await this.deps.store.commit([toRow('files/revision', next)]);
    this.filesRevision = next;
  }

  private async forgetEvidence(peer: string): Promise<void> {
    for (const [key, tool] of this.tools) {
      if (tool.machines?.[peer] === undefined) continue;
      await this.updateTool(key, async (known) => {
        const { [peer]: _, ...machines } = known.machines ?? {};
        return { ...known, machines };
      });
    }
  }

  private whyClosed({ machinesLeft, expiresAt, storeId }: InvitationRecord): string | undefined {
    if (storeId !== this.options.storeId) return 'its node has been restored from a backup';
    if (expiresAt <= this.deps.clock.now()) return `it expired at ${new Date(expiresAt).toISOString()}`;
    return machinesLeft > 0 ? undefined : 'it has been used by as many machines as it allows';
  }

  private findFreeName(wanted: string): string {
    const taken = new Set(this.list().map(({ name }) => name));
    let name = wanted;
    for (let number = 2; taken.has(name); number++) name = `${[...wanted].slice(0, 56).join('')}-${number}`;
    return name;
  }
}

function toRow(key: string, value: unknown): KeyValueWriteOp {
  return { ns: JOB_DB_NAMESPACES.volunteers, key, value: JSON.stringify(value) };
}
