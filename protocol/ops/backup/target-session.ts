/**
 * One backup's use of its locked target. It checks that the target continues what the data folder wrote, and records
 * the new snapshot on both sides. A full or read-only data folder is still backed up, with a warning.
 */
import type { DataFolder } from '../../runtime/data-folder.js';
import { describeError } from '../../runtime/errors.js';
import { createSnapshotOrigin, type DatedSnapshot, getFolderAncestry, isAncestor } from './ancestry.js';
import type { BackupDeps } from './copying.js';
import { backupErrors } from './errors.js';
import { type KnownTarget, type TargetPlace, updateKnownTargets } from './known-targets.js';
import { readFolderHistory, readRecordedTargets, recordAncestry, recordKnownTargets } from './record.js';
import { type BackupSeries, continueSeries, writeBackupSeries } from './series.js';
import type { BackupAncestry, BackupSnapshot } from './snapshot.js';
import type { BackupTarget } from './target.js';
import { inspectTarget } from './target-check.js';
import { listDatedSnapshots } from './verify.js';

export interface TargetSessionOptions {
  folder: DataFolder;
  target: BackupTarget;
  place: TargetPlace;
  /** Whether this command has created the target. */
  wasBlank: boolean;
  acceptsTarget: boolean;
}

export class TargetSession {
  private readonly notes = new Set<string>();
  private readonly writer: string;
  private ancestry: BackupAncestry;
  private known: KnownTarget[];

  private constructor(
    private readonly options: TargetSessionOptions,
    private readonly series: BackupSeries,
    private readonly snapshots: readonly DatedSnapshot[],
  ) {
    const history = readFolderHistory(options.folder);
    this.writer = `${history.copy}/${series.id}`;
    this.ancestry = getFolderAncestry(history, snapshots);
    const { known, paths, hasBackup } = readRecordedTargets(options.folder.path);
    this.known = known;
    if (hasBackup && paths.length === 0 && series.lastId === 0) {
      this.notes.add(
        `${options.target.path} had no snapshot, and the release that made the last backup did not record its target. If it was this one, mount its disk.`,
      );
    }
  }

  /** @throws `backup/incomplete` */
  static async open({ random }: BackupDeps, options: TargetSessionOptions): Promise<TargetSession> {
    const { folder, target, wasBlank, acceptsTarget } = options;
    const { contents, gap } = await inspectTarget(folder.path, target.path);
    const { ids } = contents;
    if (gap !== undefined && !wasBlank && !acceptsTarget)
      throw backupErrors('incomplete', { target: target.path, reason: gap });
    const series = continueSeries(random, contents.series, { ids, kept: ids });
    if (gap !== undefined || contents.series === undefined) await writeBackupSeries(target, series);
    return new TargetSession(options, series, await listDatedSnapshots(target));
  }

  get target(): BackupTarget {
    return this.options.target;
  }

  /** The newest snapshot that the data folder descends from, or 0. */
  get previousId(): number {
    return this.snapshots.findLast((one) => isAncestor(one, this.ancestry))?.id ?? 0;
  }

  get nextId(): number {
    return this.series.lastId + 1;
  }

  /** Adds the snapshot's origin, and commits it. */
  async commit(content: BackupSnapshot): Promise<BackupSnapshot> {
    const { target, series, writer } = this;
    const origin = createSnapshotOrigin({ writer, ancestry: this.ancestry }, content.takenAt, this.snapshots);
    this.ancestry = origin.ancestry;
    // The folder learns of the snapshot first, so that it does not take it for another copy's after a crash.
    const snapshot = { ...content, origin: this.save() ? origin : { ...origin, isUnrecorded: true } };
    await target.commit(snapshot);
    // Ignore a failure: a list may lack later snapshots, and the next backup writes it again.
    await writeBackupSeries(target, {
      ...series,
      lastId: snapshot.id,
      snapshots: [...series.snapshots, snapshot.id],
    }).catch(() => {});
    this.known = updateKnownTargets(this.known, this.options.place, { series: series.id, lastId: snapshot.id });
    this.save();
    return snapshot;
  }

  /** Saves the records again, because a server of an earlier release drops them when the backup ends. */
  finish(): string[] {
    this.save();
    return [...this.notes];
  }

  private save(): boolean {
    const { path } = this.options.folder;
    try {
      recordAncestry(path, this.ancestry);
      recordKnownTargets(path, this.known);
      return true;
    } catch (error) {
      this.notes.add(`The data folder could not record this backup's target: ${describeError(error)}`);
      return false;
    }
  }
}
