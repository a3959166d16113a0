/** The study's trivial tools. Each appends a line to its input, in a wrapper, in a shell and in Snakemake alike. */

export interface StudyTool {
  id: string;
  /** The names of a sample's files. A sample with two is a pair. */
  mates: readonly ['text'] | readonly ['forward', 'reverse'];
  /** Whether each job prints `STUDY_LOG_TEXTS`. */
  hasLogs: boolean;
}

export const STUDY_TOOLS = {
  single: { id: 'bench_single', mates: ['text'], hasLogs: false },
  pair: { id: 'bench_pair', mates: ['forward', 'reverse'], hasLogs: false },
  logs: { id: 'bench_logs', mates: ['text'], hasLogs: true },
} as const satisfies Record<string, StudyTool>;
export type StudyToolName = keyof typeof STUDY_TOOLS;

export const STUDY_LOG_TEXTS = { stdout: 'copied one sample', stderr: 'nothing was trimmed' };

export interface StudyPlan {
  /** Part of every file, because a node stores equal files only once. */
  name: string;
  tool: StudyTool;
  samples: number;
  steps: number;
  /** Whether every step has a false condition, so that its jobs are recorded and none runs. */
  skipsSteps?: boolean;
}

export const isPairTool = ({ mates }: StudyTool) => mates.length === 2;
export const countStudyJobs = ({ samples, steps }: StudyPlan) => samples * steps;

/** Returns the content of a sample's file after a number of steps. */
export function getSampleText({ name }: StudyPlan, sample: number, mate: string, steps: number): string {
  return `${name} ${sample} ${mate}\n${'x\n'.repeat(steps)}`;
}

export function buildStepCommand(tool: StudyTool, input: (mate: string) => string, output: (mate: string) => string) {
  const copies = tool.mates.map((mate) => `cat ${input(mate)} > ${output(mate)} && echo x >> ${output(mate)}`);
  const logs = tool.hasLogs ? [`echo ${STUDY_LOG_TEXTS.stdout}`, `echo ${STUDY_LOG_TEXTS.stderr} >&2`] : [];
  return [...copies, ...logs].join(' && ');
}

export function buildStudyWrapper(tool: StudyTool): string {
  const isPair = isPairTool(tool);
  const variable = (name: string) => (mate: string) => (isPair ? `$${name}.${mate}` : `$${name}`);
  const input = isPair ? 'type="data_collection" collection_type="paired"' : 'type="data"';
  const mates = tool.mates.map((mate) => `<data name="${mate}" format="txt"/>`).join('');
  return `<tool id="${tool.id}" name="Append a line" version="1" profile="22.05">
  <command><![CDATA[${buildStepCommand(tool, variable('reads'), variable('out'))}]]></command>
  <inputs><param name="reads" ${input} format="txt"/></inputs>
  <outputs>${isPair ? `<collection name="out" type="paired">${mates}</collection>` : '<data name="out" format="txt"/>'}</outputs>
</tool>
`;
}
