/** Measures what new volunteers bring to a sponsor with one slot, while its checks cost the most. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { parse } from 'yaml';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { programPath } from '../../support/programs.js';
import { uploadSamples, waitForJobs } from './pooled-workflow.js';
import { runWithSponsor } from './sponsor.js';

const WAVE_JOBS = 4;
const POLL_MS = 200;
const SAMPLES = 6;
/** Three steps run for each sample, and four for all samples together. */
const WORKFLOW_JOBS = 3 * SAMPLES + 4;
const WORKFLOW_MS_MAX = 900_000;
const PROGRAMS = ['fastp', 'bwa', 'samtools', 'bcftools'];
/** The 10,000 pairs of reads in Debian's package bowtie2-examples. */
const READS = '/usr/share/doc/bowtie2/examples/reads';

/** Returns the time of four equal jobs with three new volunteers, in job lengths. */
export function measureWave(seconds: number, signal: AbortSignal): Promise<number> {
  const tool = `<tool id="long" name="Long" version="1">
  <command detect_errors="exit_code">sleep ${seconds}; echo $n > '$output'</command>
  <inputs><param name="n" type="integer" value="0"/></inputs>
  <outputs><data name="output" format="txt"/></outputs>
</tool>\n`;
  return runWithSponsor({ slots: 1, tools: [tool] }, async ({ visitor, history, startVolunteers }) => {
    await startVolunteers(WAVE_JOBS - 1);
    const began = systemClock.monotonic();
    for (let n = 0; n < WAVE_JOBS; n++) await visitor.runTool(history, 'long', { n });
    for (;;) {
      const states = (await visitor.contents(history)).map(({ state }) => state);
      const elapsedSeconds = (systemClock.monotonic() - began) / 1000;
      if (states.filter((state) => state === 'ok').length === WAVE_JOBS) return elapsedSeconds / seconds;
      if (states.includes('error') || elapsedSeconds > 3 * WAVE_JOBS * seconds + 60)
        throw new Error(`the jobs did not finish: ${states.join(', ')}`);
      await sleep(systemClock, POLL_MS, signal);
    }
  });
}

/** Returns why `countSavedJobs` cannot run on this machine, if so. */
export function whyNoVariantCalling(): string | undefined {
  const missing = [
    ...PROGRAMS.filter((name) => !programPath(name)),
    ...(existsSync(READS) ? [] : ['bowtie2-examples']),
  ];
  return missing.length === 0 ? undefined : `it needs the Debian packages ${missing.join(', ')}`;
}

/** Calls variants in six samples with two new volunteers, and counts the jobs that the sponsor never runs. */
export function countSavedJobs(signal: AbortSignal): Promise<{ saved: number; all: number }> {
  const data = join(packageRoot(), 'test/data');
  return runWithSponsor({ slots: 1, tools: [] }, async ({ visitor, history, startVolunteers }) => {
    const genome = await visitor.paste(history, readGzip(join(data, 'lambda_virus.fa.gz')), { ext: 'fasta' });
    const uploadReads = async (file: string) => {
      const { id } = await uploadSamples(visitor, history, splitReads(readGzip(join(READS, file))), 'fastqsanger');
      return { src: 'hdca', id };
    };
    const inputs = {
      genome: { src: 'hda', id: genome.id },
      'forward reads': await uploadReads('reads_1.fq.gz'),
      'reverse reads': await uploadReads('reads_2.fq.gz'),
    };
    const definition = parse(readFileSync(join(data, 'workflows/variant_calling.gxwf.yml'), 'utf8'));
    for (const name of ['forward reads', 'reverse reads'])
      definition.inputs[name] = { type: 'collection', collection_type: 'list' };
    const workflow = await visitor.importWorkflow(definition);
    await startVolunteers(2);
    const { id } = await visitor.runWorkflow(workflow.id, history, inputs);
    await waitForJobs(
      visitor,
      id,
      { count: WORKFLOW_JOBS, deadline: systemClock.monotonic() + WORKFLOW_MS_MAX },
      signal,
    );

    const jobs = await visitor.api<{ id: string }[]>(`/api/jobs?invocation_id=${id}`);
    if (jobs.length !== WORKFLOW_JOBS) throw new Error(`the workflow has ${jobs.length} jobs, not ${WORKFLOW_JOBS}`);
    let saved = 0;
    for (const job of jobs) {
      const metrics = await visitor.api<{ name: string; raw_value: string }[]>(`/api/jobs/${job.id}/metrics`);
      if (metrics.some(({ name, raw_value }) => name === 'volunteer_check' && raw_value === 'unchecked')) saved += 1;
    }
    return { saved, all: jobs.length };
  });
}

function readGzip(file: string): string {
  return gunzipSync(readFileSync(file)).toString();
}

/** Deals the reads of a FASTQ file out to the samples in turn, which keeps two files' pairs together. */
function splitReads(fastq: string): string[] {
  const reads = fastq.match(/(?:.*\n){4}/g) ?? [];
  return Array.from({ length: SAMPLES }, (_, sample) => reads.filter((_read, at) => at % SAMPLES === sample).join(''));
}
