/** A sample run spec of an interactive tool, as produced by the toolbox and the requirement resolver. */
import type { JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import type { InteractiveToolEntryPointSpec } from '../../../../../node/toolbox/tool.js';

export const INTERACTIVE_JOB_ID = '0123456789abcdef';
export const TEST_ENTRY_POINT: InteractiveToolEntryPointSpec = {
  ...{ name: 'Lab', port: 8888, url: '/lab/', keepsPath: false, pathHeader: 'X-Root', variables: ['P'] },
  spot: { file: 't.xml', line: 1 },
};

export function buildInteractiveRunSpec(folder: string): JobRunSpec {
  return {
    ...{ job: INTERACTIVE_JOB_ID, attempt: 1, folder, cores: 1, memoryMb: 100 },
    limits: { walltimeMs: null, logBytesMax: 1000, killGraceMs: 1000, fetchBytesMax: 0 },
    work: {
      kind: 'command',
      outputs: [],
      command: {
        ...{ script: 'serve', configFiles: [], environment: {}, entryPoints: [TEST_ENTRY_POINT] },
        failureRules: [{ when: 'output', source: 'stderr', pattern: '.', level: 'fatal', description: '' }],
      },
      place: {
        ...{ kind: 'container', engine: 'podman', image: 'lab', pull: false, reads: [], engineEnvironment: {} },
        ...{ network: true, limits: false, confined: false },
      },
    },
  };
}
