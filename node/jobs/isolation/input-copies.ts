/**
 * Keeps a job without a sandbox away from stored files. Equal datasets of all users share one file, and some wrappers
 * edit their input. A link would not do: a tool can write through it, because the node's user owns the file.
 *
 * The job's command names links in the run's folder instead, and these become copies unless a sandbox is started.
 */

import { constants } from 'node:fs';
import { chmod, copyFile, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isInside } from '../../../protocol/runtime/paths.js';
import { createTextReplacer } from '../../../protocol/runtime/text/replace-texts.js';
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import type { RenderedJobCommand } from '../../toolbox/tool.js';
import { getJobRunFolderPaths, type JobInputFileLink } from '../run-spec.js';

export interface CommandWithInputs {
  command: RenderedJobCommand;
  links: readonly JobInputFileLink[];
}

/** Replaces the paths of `blobs` and of linked files with links in the run's folder. Pure. */
export function redirectInputs(
  { command, links }: CommandWithInputs,
  blobs: ReadonlySet<string>,
  runFolder: string,
): { command: RenderedJobCommand; links: JobInputFileLink[] } {
  const added = new Map<string, string>();
  const redirectBlob = (blob: string) => {
    if (!blobs.has(blob)) return blob;
    // An output that links to an input is recognised by this name.
    const path = join(getJobRunFolderPaths(runFolder).inputs, basename(blob));
    added.set(path, blob);
    return path;
  };
  // One search for each blob folder, because a job can have thousands of inputs.
  const folders = new Set(Array.from(blobs, (blob) => dirname(dirname(blob))));
  const patterns = Array.from(folders, (folder) => new RegExp(`${RegExp.escape(folder)}/[\\w-]+/[a-zA-Z0-9]+`, 'g'));
  // A template can resolve the link to a linked file.
  const linked = links.filter(({ stays }) => stays).toReversed();
  const redirectLinked = createTextReplacer(new Map(linked.map(({ path, target }) => [target, path])));
  const redirect = (text: string) =>
    redirectLinked(patterns.reduce((rest, pattern) => rest.replace(pattern, redirectBlob), text));
  const redirected = {
    ...command,
    script: redirect(command.script),
    configFiles: command.configFiles.map((file) => ({ ...file, text: redirect(file.text) })),
    environment: Object.fromEntries(Object.entries(command.environment).map(([name, text]) => [name, redirect(text)])),
  };
  const staged = links.map((link) => ({ ...link, target: redirectBlob(link.target) }));
  return { command: redirected, links: [...staged, ...Array.from(added, ([path, target]) => ({ path, target }))] };
}

/** Replaces each link that leaves the run's folder with a copy, which takes no time or space on a file system that can clone files. */
export async function copyLinkedInputs(
  runFolder: string,
  links: readonly JobInputFileLink[],
  signal: AbortSignal,
): Promise<void> {
  for (const { path, target } of links) {
    if (isInside(target, runFolder)) continue;
    signal.throwIfAborted();
    await rm(path);
    await copyFile(target, path, constants.COPYFILE_FICLONE | constants.COPYFILE_EXCL);
    await chmod(path, 0o644);
  }
}

/** Builds shell code that does the same on a cluster's machine. It fails if a copy does. */
export function buildInputCopyScript(runFolder: string): string {
  const inputs = quoteForShell(getJobRunFolderPaths(runFolder).inputs);
  const copy = `for link; do
  target=$(readlink "$link") || exit 1
  case $target in "$0"/*) continue ;; esac
  rm "$link" && cp "$target" "$link" && chmod 644 "$link" || exit 1
done`;
  return `[ ! -d ${inputs} ] || find ${inputs} -type l -exec /bin/sh -c '${copy}' ${inputs} {} +`;
}
