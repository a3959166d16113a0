/** Prepares the machine for an installation of tools: offers micromamba, and stops if something else is missing. */
import type { InstallationNeeds } from '../../node/commands/tool-admin/prerequisites.js';
import type { NodeOptionsAndDataFolder } from '../../node/commands/tool-admin/shed-offline.js';
import { programErrors } from '../../node/toolbox/requirements/errors.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import { printNotice } from '../cli/printed-commands.js';
import { promptOffer } from '../cli/prompt.js';

export const INSTALL_CONDA_FLAG = [
  '--install-conda',
  'download micromamba without asking, if conda is missing',
] as const;

export interface PrerequisiteFlags {
  installConda?: boolean;
  json?: boolean;
  yes?: boolean;
}

/** @throws `programs/not-ready`, `programs/no-micromamba` */
export async function ensurePrerequisites(
  place: NodeOptionsAndDataFolder,
  needs: InstallationNeeds,
  flags: PrerequisiteFlags,
  signal: AbortSignal,
): Promise<void> {
  const { assessPrerequisites, readMachineFacts } = await import('../../node/commands/tool-admin/prerequisites.js');
  const micromamba = await import('../../node/toolbox/requirements/micromamba.js');
  const { condaFolder } = await import('../../node/toolbox/requirements/programs.js');
  const say = (line: string) => printNotice(sanitiseListForDisplay(line));
  const { installConda } = flags;
  const machine = readMachineFacts(place);
  const build = micromamba.findMicromambaBuild();
  const folder = condaFolder(place.options, place.folder);
  const isOffered =
    build !== undefined &&
    needs.environments > 0 &&
    !machine.hasConda &&
    assessPrerequisites(needs, { ...machine, hasConda: true }).problems.length === 0;
  const question = `Conda is missing. Download conda-forge's micromamba ${build?.release} (about 8 MB) into ${folder}?`;
  if (isOffered && (installConda || (await promptOffer(question, flags, signal)))) {
    const channels = place.options['tools.condaChannels'];
    const sources = micromamba.listMicromambaSources(build, channels, process.env.CONDA_CHANNEL_ALIAS);
    say(`Downloading micromamba ${build.release}.`);
    say(
      `Installed ${await micromamba.installMicromamba({ clock: systemClock }, { ...build, folder, sources }, signal)}.`,
    );
    machine.hasConda = true;
  }
  // With the flag, conda is only missing because another problem comes first.
  const hasConda = machine.hasConda || (installConda === true && build !== undefined);
  const { problems, warnings } = assessPrerequisites(needs, { ...machine, hasConda });
  if (problems.length > 0) throw programErrors('not-ready', { problems: problems.join(' ') });
  for (const warning of warnings) say(warning);
}
