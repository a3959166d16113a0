/** Runs before IGV, if its genome is a dataset. */
(() => {
  const GENOME_LIST_URL = 'https://igv.org/genomes/genomes3.json';

  // IGV always asks for the list of its own genomes. The page's policy would block that, and its second attempt too.
  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, url, ...rest) {
    open.call(this, method, url === GENOME_LIST_URL ? 'data:application/json,[]' : url, ...rest);
  };

  // IGV throws while it derives aliases for a sequence with one of NCBI's older names, such as gi|9626243|ref|NC_001416.1|.
  const { startsWith } = String.prototype;
  String.prototype.startsWith = function (start, ...rest) {
    return start !== 'gi|' && startsWith.call(this, start, ...rest);
  };
})();
