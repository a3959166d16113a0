/** Reads from Linux's /proc which processes belong to a run, and what they use together. None of it needs root. */
import { readdirSync, readFileSync } from 'node:fs';
import { readdir, readFile, stat, statfs } from 'node:fs/promises';
import { JOB_PROCESS_MARKER_ENV_VARIABLE } from '../jobs/run-spec.js';

export const TMPFS_TYPE = 0x01021994;
const BLOCK_BYTES = 512;
/** The most descriptors that one measurement of a run inspects. */
const DESCRIPTORS_MAX = 20_000;
/** The folders that a sandbox has in memory. */
const MEMORY_MOUNTS = ['/', '/dev'];
/** A line of /proc/PID/maps for a writable file on disk that has no name: start, end and inode. */
const UNNAMED_MAPPING = /^(\w+)-(\w+) rw.s \w+ \S+ (\d+) +\/(?!memfd:|dev\/zero |SYSV|\[).* \(deleted\)$/gm;

/**
 * Returns the processes of each run's folder, parents first. A process that clears its environment or outlives its
 * parent is found too, because it still descends from the first process of its sandbox.
 */
export function listRunProcesses(folders: readonly string[]): Map<string, number[]> {
  const runs = new Map(folders.map((folder) => [folder, [] as number[]]));
  if (folders.length === 0) return runs;
  const { startedAt } = readOrigin(process.pid);
  const origins = readdirSync('/proc').map(Number).filter(Number.isInteger).map(readOrigin);
  const younger = origins.filter((origin) => origin.startedAt >= startedAt);
  const known = new Set(younger.map(({ pid }) => pid));
  const children = new Map<number, number[]>(younger.map(({ pid }) => [pid, []]));
  for (const { pid, parent } of younger) children.get(parent)?.push(pid);
  const queue: { pid: number; run?: number[] | undefined }[] = younger.filter(({ parent }) => !known.has(parent));
  for (const { pid, run = runs.get(readRunFolder(pid)) } of queue) {
    run?.push(pid);
    for (const child of children.get(pid) ?? []) queue.push({ pid: child, run });
  }
  return runs;
}

/**
 * Returns the memory of a run's processes, with swapped pages and files in memory, but without the page cache. Pages
 * that processes share count once only if the result would exceed `roughBytesMax`, because finding them is slow.
 */
export async function measureMemoryBytes(folder: string, pids: readonly number[], roughBytesMax: number) {
  const fileBytes = await measureMemoryFiles(folder, pids);
  const total = (texts: string[]) =>
    sumFields(texts, /^(?:RssAnon|VmSwap|Pss_Anon|SwapPss):\s*(\d+)/gm) +
    // A mapped file in memory is part of both.
    Math.max(fileBytes, sumFields(texts, /^(?:RssShmem|Pss_Shmem):\s*(\d+)/gm));
  const texts = pids.map((pid) => readProcessFile(pid, 'status'));
  if (total(texts) <= roughBytesMax) return total(texts);
  for (const [index, pid] of pids.entries()) {
    const shares = await readFile(`/proc/${pid}/smaps_rollup`, 'utf8').catch(() => readProcessFile(pid, 'status'));
    // Linux before 5.3 reports only the sum of all kinds of pages.
    texts[index] = shares.includes('Pss_Anon:') ? shares : shares.replace(/^Pss:/m, 'Pss_Anon:');
  }
  return total(texts);
}

/** Returns the disk space of the files that a run's processes hold open or mapped, and that have no name. */
export async function measureUnnamedFileBytes(folder: string, pids: readonly number[]): Promise<number> {
  const sizes = new Map<number, number>();
  for (const pid of pids) {
    const maps = await readFile(`/proc/${pid}/maps`, 'utf8').catch(() => '');
    // Only root can read the size of a file that is mapped but not open.
    for (const [, start, end, inode] of maps.matchAll(UNNAMED_MAPPING))
      sizes.set(Number(inode), Math.max(sizes.get(Number(inode)) ?? 0, Number(`0x${end}`) - Number(`0x${start}`)));
  }
  const device = await findDevice(folder);
  for (const file of await listUnnamedFiles(pids)) sizes.set(file.inode, file.device === device ? file.bytes : 0);
  return sum([...sizes.values()]);
}

/** Returns the cores that the text of a /proc/PID/status allows. */
export function parseAllowedCores(status: string): number[] {
  const ranges = /^Cpus_allowed_list:\s*(\S+)/m.exec(status)?.[1]?.split(',') ?? [];
  return ranges.flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return Array.from({ length: last - first + 1 }, (_, index) => first + index);
  });
}

/** Returns '' if the process has exited or belongs to another user. */
export function readProcessFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch {
    return '';
  }
}

async function measureMemoryFiles(folder: string, pids: readonly number[]): Promise<number> {
  const seen = new Set([undefined, ...(await Promise.all([folder, ...MEMORY_MOUNTS].map(findDevice)))]);
  let bytes = 0;
  for (const path of pids.flatMap((pid) => MEMORY_MOUNTS.map((mount) => `/proc/${pid}/root${mount}`))) {
    const device = await findDevice(path);
    if (seen.has(device)) continue;
    seen.add(device);
    const mount = await statfs(path).catch(() => undefined);
    if (mount?.type === TMPFS_TYPE) bytes += (mount.blocks - mount.bfree) * mount.bsize;
  }
  // The remaining files without a name come from `memfd_create`.
  return bytes + sum((await listUnnamedFiles(pids)).map((file) => (seen.has(file.device) ? 0 : file.bytes)));
}

async function listUnnamedFiles(pids: readonly number[]) {
  const files = new Map<string, { device: number; inode: number; bytes: number }>();
  let left = DESCRIPTORS_MAX;
  for (const pid of pids) {
    const names = (await readdir(`/proc/${pid}/fd`).catch(() => [])).slice(0, left);
    left -= names.length;
    for (const file of await Promise.all(names.map((name) => stat(`/proc/${pid}/fd/${name}`).catch(() => undefined))))
      if (file?.nlink === 0)
        files.set(`${file.dev}:${file.ino}`, { device: file.dev, inode: file.ino, bytes: file.blocks * BLOCK_BYTES });
  }
  return [...files.values()];
}

function readOrigin(pid: number): { pid: number; parent: number; startedAt: number } {
  const text = readProcessFile(pid, 'stat');
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  return { pid, parent: Number(fields[1]), startedAt: Number(fields[19]) };
}

function readRunFolder(pid: number): string {
  const prefix = `${JOB_PROCESS_MARKER_ENV_VARIABLE}=`;
  const variables = readProcessFile(pid, 'environ').split('\0');
  return variables.find((line) => line.startsWith(prefix))?.slice(prefix.length) ?? '';
}

async function findDevice(path: string): Promise<number | undefined> {
  return (await stat(path).catch(() => undefined))?.dev;
}

function sumFields(texts: readonly string[], kilobytes: RegExp): number {
  return 1024 * sum(texts.flatMap((text) => Array.from(text.matchAll(kilobytes), ([, value]) => Number(value))));
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
