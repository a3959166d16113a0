/** Counts the files that this node's accounts need and that no responding holder has, by place and by account. */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { DataPlace } from '../../../protocol/risk/holding.js';

export interface MissingFileUse {
  account: string;
  /** The account's datasets with the file, or the first few of them. */
  datasets: readonly string[];
}

export interface MissingFile {
  size: number;
  place: DataPlace;
  uses: readonly MissingFileUse[];
}

export interface MissingFileGroup {
  place: DataPlace;
  bytes: number;
  files: Set<MissingFile>;
}

/** The key of the groups that count the files of all accounts. */
const ALL = '';

export class MissingFileTally {
  private readonly files = new Map<BlobId, MissingFile>();
  /** By account, and then by place. */
  private readonly groups = new Map<string, Map<string, MissingFileGroup>>();

  get(blob: BlobId): MissingFile | undefined {
    return this.files.get(blob);
  }

  entries(): Iterable<[BlobId, MissingFile]> {
    return this.files;
  }

  list(account = ALL): MissingFileGroup[] {
    return [...(this.groups.get(account)?.values() ?? [])];
  }

  set(blob: BlobId, file: MissingFile | undefined): void {
    const before = this.files.get(blob);
    if (before !== undefined) this.count(before, -1);
    if (file === undefined) this.files.delete(blob);
    else {
      this.files.set(blob, file);
      this.count(file, 1);
    }
  }

  private count(file: MissingFile, sign: 1 | -1): void {
    const key = JSON.stringify(file.place);
    for (const account of [ALL, ...file.uses.map((use) => use.account)]) {
      const places = this.groups.get(account) ?? new Map<string, MissingFileGroup>();
      const group = places.get(key) ?? { place: file.place, bytes: 0, files: new Set() };
      group.bytes += sign * file.size;
      if (sign > 0) group.files.add(file);
      else group.files.delete(file);
      if (group.files.size > 0) places.set(key, group);
      else places.delete(key);
      if (places.size > 0) this.groups.set(account, places);
      else this.groups.delete(account);
    }
  }
}
