/**
 * Whether a data folder owns one piece of storage. States: undecided → owner ⇄ foreign. Only `takeOver` leads back from
 * foreign while the process runs.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { type Clock, sleep } from '../../runtime/clock.js';
import { DataFolder, writeDurably } from '../../runtime/data-folder.js';
import { type Random, randomHex } from '../../runtime/random.js';
import { Semaphore } from '../../runtime/waiting/semaphore.js';
import { storageErrors } from '../storage-errors.js';
import type { ClaimSite } from './claim-sites.js';
import { isOwnerInPlace, isOwnerRenamed, isOwnerRunningHere, readFolderPlace } from './folder-place.js';
import { isSameMachine, mayReplaceClaim, parseStorageClaim, type StorageClaim } from './storage-claim.js';

/** The file in the data folder with the last token for each storage, or null for one that has another owner. */
export const STORAGE_TOKENS_FILE = 'storage-tokens.json';
const tokensSchema = z.record(z.string(), z.string().nullable());

/** How long a claim is watched for a sign of its owner, which renews it every three seconds. */
const PULSE_WAIT_MS = 8000;
const PULSE_POLL_MS = 500;
/** An older claim is not watched. Generous, because the owner's clock may differ. */
const PULSE_AGE_MS_MAX = 600_000;
const UNNAMED_OWNER = 'the data folder from which this one was copied or restored';

export class StorageOwnership {
  /** Describes the owner, once that is known to be another data folder. */
  otherOwner: string | undefined;
  private token: string | undefined;
  /** The claim, or its absence, that may be replaced but could not be yet. It is not judged again. */
  private replaceable: { token: string | undefined } | undefined;
  private isRenewing = false;
  private readonly turns = new Semaphore(1);

  /** `stateFolder` differs from the data folder only while a restore fills it. */
  constructor(
    private readonly deps: { clock: Clock; random: Random },
    private readonly site: ClaimSite,
    private readonly dataFolder: string,
    private readonly stateFolder = dataFolder,
  ) {}

  /** Returns whether the storage may be written, and claims it if so. Rejects if the claim cannot be read. */
  check({ isHeir = false } = {}): Promise<boolean> {
    return this.turns.run(async () => {
      if (this.otherOwner !== undefined) return false;
      const claim = parseStorageClaim(await this.site.read());
      if (claim !== undefined && claim.token === this.token) return true;
      const isJudged = this.replaceable !== undefined && this.replaceable.token === claim?.token;
      if (!isJudged) this.otherOwner = await this.findOtherOwner(claim, isHeir);
      if (this.otherOwner !== undefined) {
        this.remember(null);
        return false;
      }
      // A full or read-only disk stays in use, and the next check tries again.
      this.replaceable = { token: claim?.token };
      await this.claim().catch(() => {});
      return true;
    });
  }

  /** Returns the other owner that the next start would find. Changes nothing. */
  async peek(): Promise<string | undefined> {
    return this.findOtherOwner(parseStorageClaim(await this.site.read()), false);
  }

  /**
   * Makes this data folder the owner.
   * @throws `storage/owner-running`
   */
  takeOver(name: string): Promise<void> {
    return this.turns.run(async () => {
      const claim = parseStorageClaim(await this.site.read());
      if (claim !== undefined && claim.token !== this.token) {
        const isRunning = (await isOwnerRunningHere(claim, this.dataFolder)) || (await this.isRenewed());
        if (isRunning) throw storageErrors('owner-running', { folder: name, owner: describeOwner(claim) });
      }
      await this.claim();
      this.otherOwner = undefined;
    });
  }

  /** Shows copies on other machines that the owner runs. Never rejects, and never has two requests on a hung disk. */
  async renew(time = this.deps.clock.now()): Promise<void> {
    if (this.isRenewing || this.otherOwner !== undefined) return;
    this.isRenewing = true;
    try {
      if (await this.check()) await this.site.pulse?.write(time);
    } catch {
      // The folder's own check reports a failing disk.
    } finally {
      this.isRenewing = false;
    }
  }

  /** Spares the next start the wait for a sign of this process. */
  release(): Promise<void> {
    return this.renew(0);
  }

  private async findOtherOwner(claim: StorageClaim | undefined, isHeir: boolean): Promise<string | undefined> {
    const remembered = this.readTokens()[this.site.key];
    if (claim === undefined) {
      // Releases up to 0.4.0 leave no claim, and a rehearsal of their upgrade must not be the first to write one.
      const copiedAfter = remembered === null ? Number.POSITIVE_INFINITY : DataFolder.copiedAfter(this.stateFolder);
      if (isHeir || copiedAfter === undefined) return undefined;
      return (await this.site.isUnusedSince(copiedAfter)) ? undefined : UNNAMED_OWNER;
    }
    const self = await readFolderPlace(this.dataFolder);
    const isOwnerPresent = (await isOwnerInPlace(claim, self)) || (!isHeir && (await isOwnerRenamed(claim, self)));
    if (!mayReplaceClaim({ claim, self, remembered, isOwnerPresent, isHeir })) return describeOwner(claim);
    // The data folder's lock already excludes a second process on the same folder.
    const isSameFolder = claim.inode === self.inode && isSameMachine(claim, self);
    return !isSameFolder && (await this.isRenewed()) ? describeOwner(claim) : undefined;
  }

  private async isRenewed(): Promise<boolean> {
    const { clock } = this.deps;
    const { pulse } = this.site;
    if (pulse === undefined) return false;
    const first = await pulse.read();
    if (clock.now() - first > PULSE_AGE_MS_MAX) return false;
    for (let waitedMs = 0; waitedMs < PULSE_WAIT_MS; waitedMs += PULSE_POLL_MS) {
      await sleep(clock, PULSE_POLL_MS);
      const next = await pulse.read();
      if (next !== first) return next !== 0;
    }
    return false;
  }

  private async claim(): Promise<void> {
    const claim: StorageClaim = { ...(await readFolderPlace(this.dataFolder)), token: randomHex(this.deps.random, 16) };
    await this.site.write(`${JSON.stringify(claim)}\n`);
    this.token = claim.token;
    this.replaceable = undefined;
    this.remember(claim.token);
  }

  private readTokens(): z.output<typeof tokensSchema> {
    try {
      return tokensSchema.parse(JSON.parse(readFileSync(join(this.stateFolder, STORAGE_TOKENS_FILE), 'utf8')));
    } catch {
      return {};
    }
  }

  private remember(token: string | null): void {
    const tokens = { ...this.readTokens(), [this.site.key]: token };
    writeDurably(this.stateFolder, STORAGE_TOKENS_FILE, `${JSON.stringify(tokens)}\n`, 0o644);
  }
}

function describeOwner({ path, host }: StorageClaim): string {
  return `the data folder ${path} on ${host}`;
}
