/** What is used here of packages: all of their types where they bring none, else the few that are needed. */

declare module 'sax' {
  export interface Parser {
    onerror: (error: Error) => void;
    onopentag: (tag: { name: string; attributes: Record<string, string> }) => void;
    ontext: (text: string) => void;
    oncdata: (text: string) => void;
    onclosetag: (name: string) => void;
    write(text: string): Parser;
    close(): Parser;
  }

  const sax: { parser(strict: boolean): Parser };
  export default sax;
}

declare module 'write-excel-file/node' {
  export type Cell =
    | string
    | number
    | boolean
    | null
    | { value: string; type?: StringConstructor; fontWeight?: 'bold' };

  export interface Sheet {
    sheet: string;
    data: Cell[][];
    columns: { width: number }[];
    stickyRowsCount?: number;
  }

  /** Changes a part of the file by its path; `{id}` stands for the number of a sheet. */
  export interface Feature {
    files: {
      transform: Record<
        string,
        { transform(xml: string, options: unknown, properties: { sheetIndex: number }): string }
      >;
    };
  }

  export default function writeXlsxFile(
    sheets: Sheet[],
    options: { features: Feature[] },
  ): { toBuffer(): Promise<Buffer> };
}

declare module 'write-excel-file/utility' {
  export function getCellAddress(row: number, column: number): string;
  export function sanitizeTextContent(text: string): string;
  export function getOrderOfSiblings(path: string, ...parents: string[]): string[] | undefined;
  export function insertElementMarkupAccordingToOrderOfSiblings(
    xml: string,
    markup: string,
    order: string[],
    ...parents: string[]
  ): string;
}
