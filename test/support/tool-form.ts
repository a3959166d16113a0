/** Reads the options of a tool form, as returned by `/api/tools/{id}/build`. */

export interface FormField {
  name: string;
  type: string;
  options?: { hda?: { id: string }[] } | unknown[];
  cases?: { value: string; inputs: FormField[] }[];
}

/** Returns the ids of the datasets that a form field offers. `path` is `field`, or `conditional, case, field`. */
export function listOfferedDatasetIds(fields: readonly FormField[], ...path: string[]): string[] {
  const [name, choice, ...rest] = path;
  const field = fields.find((one) => one.name === name);
  if (field === undefined) throw new Error(`the form has no field ${name}`);
  if (choice !== undefined)
    return listOfferedDatasetIds(field.cases?.find(({ value }) => value === choice)?.inputs ?? [], ...rest);
  const { hda: datasets = [] } = field.options as { hda?: { id: string }[] };
  return datasets.map(({ id }) => id).sort();
}
