/** Routes for datatypes, their class hierarchy and their converters: /api/datatypes. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyInstance } from 'fastify';
import { z } from 'zod';
import { getAcceptingFormats } from '../../formats/datatypes/accepted-as.js';
import { compositeFiles } from '../../formats/datatypes/composite.js';
import type { Datatype, Datatypes } from '../../formats/datatypes/datatypes.js';
import { getEdamLabel } from '../../formats/datatypes/edam-labels.js';
import { getPreviewKind } from '../../formats/datatypes/preview-kind.js';
import { listSniffedExtensions } from '../../formats/datatypes/sniffing/sniff-sample.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';

type Schemas = components['schemas'];
type Details = Schemas['DatatypeDetails'];
type Mapping = Schemas['DatatypesMap'];

/** The client shows datasets of this class in an `<img>` element that fits the panel, also in pages and reports. */
const IMAGE_CLASS = 'galaxy.datatypes.images.Image';

const listQuery = z.object({ extension_only: booleanParam.default(true), upload_only: booleanParam.default(true) });

export function datatypeRoutes(parent: FastifyInstance, deps: Pick<ApiDeps, 'datatypes' | 'toolbox'>): void {
  const app = withRules(parent, { administration: true, ids: { datatype: null } });
  const { datatypes, toolbox } = deps;

  app.get('/api/datatypes', reads(), async (request): Promise<string[] | Details[]> => {
    const query = parseRequestInput(listQuery, request.query);
    const shown = listDatatypes(datatypes, query.upload_only);
    return query.extension_only
      ? shown.map((datatype) => datatype.extension)
      : shown.map((one) => details(datatypes, one));
  });
  app.get('/api/datatypes/mapping', reads(), async () => mapping(datatypes));
  app.get('/api/datatypes/types_and_mapping', reads(), async (request): Promise<Schemas['DatatypesCombinedMap']> => {
    const query = parseRequestInput(listQuery, request.query);
    return {
      datatypes: listDatatypes(datatypes, query.upload_only).map((datatype) => datatype.extension),
      datatypes_mapping: mapping(datatypes),
    };
  });
  // Galaxy names a sniffer as `module:Class`.
  app.get('/api/datatypes/sniffers', reads(), async () =>
    unique(listSniffedExtensions().flatMap((one) => datatypes.get(one)?.className.replace(/\.(?=\w+$)/, ':') ?? [])),
  );
  app.get('/api/datatypes/converters', reads(), async (): Promise<Schemas['DatatypeConverter'][]> => {
    const from = (source: string) =>
      (toolbox.convertersOf?.(source) ?? []).map(({ to, tool }) => ({ source, target: to, tool_id: tool }));
    return datatypes.all().flatMap(({ extension }) => from(extension));
  });

  for (const [path, field] of [
    ['edam_formats', 'edamFormat'],
    ['edam_data', 'edamData'],
  ] as const) {
    const named = () => datatypes.all().filter((datatype) => datatype[field] !== undefined);
    app.get(`/api/datatypes/${path}`, reads(), async () =>
      Object.fromEntries(named().map((datatype) => [datatype.extension, datatype[field]])),
    );
    app.get(
      `/api/datatypes/${path}/detailed`,
      reads(),
      async (): Promise<Schemas['DatatypesEDAMDetailsDict']> =>
        Object.fromEntries(
          named().map((datatype) => [
            datatype.extension,
            {
              prefix_IRI: datatype[field] ?? '',
              label: getEdamLabel(datatype[field]) ?? datatype.extension,
              definition: datatype.description || null,
            },
          ]),
        ),
    );
  }

  app.get('/api/datatypes/:datatype', reads(), async (request) =>
    details(datatypes, requireDatatype(datatypes, request.params)),
  );
  app.get('/api/datatypes/:datatype/visualizations', reads(), async (request) => {
    requireDatatype(datatypes, request.params);
    return [];
  });
}

function listDatatypes(datatypes: Datatypes, uploadOnly: boolean): Datatype[] {
  const shown = datatypes.all().filter((datatype) => !uploadOnly || datatype.displayInUpload);
  return shown.sort((a, b) => (a.extension < b.extension ? -1 : 1));
}

function details(datatypes: Datatypes, datatype: Datatype): Details {
  return {
    extension: datatype.extension,
    description: datatype.description,
    description_url: null,
    display_in_upload: datatype.displayInUpload,
    composite_files:
      compositeFiles(datatype.extension)?.map(({ name, description, optional, isBinary }) => ({
        name,
        description,
        optional,
        is_binary: isBinary,
        mimetype: null,
        substitute_name_with_metadata: name.includes('%s') ? 'base_name' : null,
        to_posix_lines: !isBinary,
        space_to_tab: false,
      })) ?? null,
    upload_warning: null,
    display_behavior: getPreviewKind(datatypes, datatype.extension) ? 'inline' : 'download',
  };
}

/** Builds the map of datatype classes to their superclasses, which Galaxy's client uses for subtype checks. */
function mapping(datatypes: Datatypes): Mapping {
  const extToClass: Mapping['ext_to_class_name'] = {};
  const classes: Mapping['class_to_classes'] = {};
  for (const datatype of datatypes.all()) {
    extToClass[datatype.extension] = datatype.className;
    const kinds = classes[datatype.className] ?? {};
    classes[datatype.className] = kinds;
    for (const format of getAcceptingFormats(datatypes, datatype.extension)) {
      const className = datatypes.get(format)?.className;
      if (className !== undefined) kinds[className] = true;
    }
    if (getPreviewKind(datatypes, datatype.extension) === 'image') kinds[IMAGE_CLASS] = true;
  }
  return { ext_to_class_name: extToClass, class_to_classes: classes };
}

function requireDatatype(datatypes: Datatypes, params: unknown): Datatype {
  const { datatype } = params as { datatype: string };
  const found = datatypes.get(datatype);
  if (!found) throw apiErrors('no-such', { what: 'datatype', id: datatype });
  return found;
}

function unique(texts: string[]): string[] {
  return [...new Set(texts)];
}
