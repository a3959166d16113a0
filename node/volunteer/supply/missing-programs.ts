/** Names the programs that a volunteer's owner must install, because the volunteer cannot. */
import { existsSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';
import { findCondaProgram } from '../../toolbox/requirements/conda-create.js';
import type { CondaSettings } from '../../toolbox/requirements/conda-runner.js';

const NEEDED_PROGRAMS = [
  { program: 'bwrap', name: 'bubblewrap', effect: 'no job can run here' },
  { program: 'samtools', name: 'samtools', effect: 'BAM and CRAM outputs may not be indexed here' },
  { program: 'bcftools', name: 'bcftools', effect: 'BCF outputs may not be indexed here' },
  { program: 'tabix', name: 'tabix', effect: 'bgzip outputs may not be indexed here' },
];

/** Returns a sentence for each missing program, with its effect and remedy. `folder` is conda's. */
export function describeMissingPrograms(settings: Pick<CondaSettings, 'folder' | 'path'>): string[] {
  const folders = settings.path.split(delimiter).filter(isAbsolute);
  const missing = NEEDED_PROGRAMS.filter(({ program }) => !folders.some((one) => existsSync(join(one, program))));
  const sentences = missing.map(({ name, effect }) => `${name} is missing, so ${effect} (sudo apt install ${name}).`);
  if (findCondaProgram(settings) === undefined)
    sentences.push(
      "Conda is missing, so tools' programs cannot be installed (put micromamba, mamba or conda on PATH).",
    );
  return sentences;
}
