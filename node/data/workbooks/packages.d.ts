/** Minimal type declarations for packages that ship none. */

declare module 'sax' {
  export interface Parser {
    onerror: (error: Error) => void;
    onattribute: () => void;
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
