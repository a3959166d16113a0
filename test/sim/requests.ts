/**
 * Requests of simulated users. They call the services behind the API directly, because registering routes would
 * dominate startup.
 */
import { submitToolRun } from '../../node/jobs/submit/run-tool.js';
import { SimUnavailableError } from './machine.js';
import type { NodeMachine } from './node-machine.js';

export interface ToolRequest {
  history: string;
  tool: string;
  /** Tool version. Defaults to the node's newest. */
  version?: string;
  input: string;
  /** Key of the reference genome in the data table `all_fasta`. */
  ref?: string;
  usesJobCache?: boolean;
}

export async function submitTool(
  node: NodeMachine,
  account: string,
  request: ToolRequest,
): Promise<{ job: string; output: string }> {
  const { core, domain } = node.services;
  const { history, input, ref } = request;
  const tool = domain.toolbox.tool(request.tool, request.version);
  if (tool === undefined) throw new SimUnavailableError(`${node.name} does not offer ${request.tool}`);
  const result = await submitToolRun(
    { ...domain, blobs: core.blobs },
    { account, view: await core.log.view(account) },
    {
      id: 'simulated',
      history,
      tool,
      inputs: { input1: { src: 'hda', id: input }, ...(ref && { ref }) },
      usesJobCache: request.usesJobCache ?? false,
      isMailWanted: () => false,
      replacedJob: () => undefined,
    },
  );
  if ('errors' in result) throw new SimUnavailableError(`${tool.id} cannot run: ${JSON.stringify(result.errors)}`);
  const [submitted] = result.jobs;
  if (submitted?.outputs.out_file1 === undefined) throw new Error(`${tool.id} has no output out_file1`);
  return { job: submitted.job, output: submitted.outputs.out_file1 };
}
