/** The route behind the eye of a `tool_markdown` dataset, which the client renders like a page. */
import { buffer } from 'node:stream/consumers';
import type { components } from '@galaxyproject/galaxy-api-client';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { OpenedDatasetContent } from '../../data/datasets/dataset-reader.js';
import { findUnresolvedLabel, resolveToolReport } from '../../data/datasets/report-labels.js';
import { isImportedJob } from '../../data/provenance/job-references.js';
import { findProducingJob } from '../../data/provenance/lineage.js';
import { decodeFileStartAsText } from '../../formats/datatypes/text-encoding.js';
import { PREVIEW_BYTES_MAX } from '../../formats/datatypes/text-preview.js';
import { GALAXY_VERSION } from '../../version.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors, toGalaxyErrorResponse } from '../http/errors.js';
import { reads } from '../http/route-rules.js';
import { entityIdParam } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { formatGalaxyTime } from '../serializers/time.js';
import { createDisconnectSignal } from './display.js';

type ToolReport = components['schemas']['ToolReportForDataset'];

const CUT_NOTICE = '**This report is large, so only its start is shown. Download it to see everything.**\n\n';

export const toolReportRoutes: ApiRouteRegistrar<'histories' | 'datasets'> = (app, { histories, datasets }) => {
  app.get('/api/datasets/:id/report', reads(), async (request, reply): Promise<ToolReport> => {
    const id = entityIdParam(request.params);
    const view = datasets.held(await histories.holderOf(request.caller, id), id);
    const { record } = datasets.get(view, id);
    const report = {
      title: record.name,
      generate_time: formatGalaxyTime(record.createdAt),
      generate_version: GALAXY_VERSION.major,
    };
    try {
      const text = await readReportText(await datasets.open(view, id, { signal: createDisconnectSignal(reply) }));
      // This job names only items that the caller may read, and the copies in a copied history.
      const records = await histories.items.provenanceFor(request.caller, view, record);
      const job = records.get('job', findProducingJob(view, record)?.job ?? '');
      const content = job ? resolveToolReport(text, job) : text;
      // The job of another reader, a copy or an import may merely lack an item. The client marks the one directive.
      const isOriginal = job && view.account === request.caller.account && !isImportedJob(job);
      const unknown = isOriginal && !isWebClient(request) ? findUnresolvedLabel(content) : undefined;
      if (unknown === undefined) return { ...report, content };
      throw apiErrors('bad-parameter', {
        parameter: `The report's label "${unknown.slice(0, 200)}"`,
        reason: 'names nothing that its job read or wrote. Download the dataset to read the report as it is',
      });
    } catch (error) {
      // After an error response the client shows "Loading" for ever, so it gets the reason as the report's text.
      const { body, internal } = toGalaxyErrorResponse(error);
      if (!isWebClient(request) || internal || (isDomainError(error) && error.kind === 'moved')) throw error;
      return { ...report, content: body.err_msg.replace(/^/gm, '    ') };
    }
  });
};

async function readReportText(open: OpenedDatasetContent): Promise<string> {
  if (open.size === 0) return '';
  const bytes = await buffer(open.stream({ start: 0, end: Math.min(open.size, PREVIEW_BYTES_MAX) }));
  return (open.size > PREVIEW_BYTES_MAX ? CUT_NOTICE : '') + decodeFileStartAsText(bytes);
}
