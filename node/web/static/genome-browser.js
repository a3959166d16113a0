/** Runs before IGV, if its genome is a dataset. */
(() => {
  /** IGV always asks its own server for genomes and loci. The page's policy would block that, and report errors. */
  function answerLocally(url) {
    if (!String(url).startsWith('https://igv.org/')) return undefined;
    return String(url).endsWith('.json') ? 'data:application/json,[]' : 'data:,';
  }

  const { fetch } = window;
  window.fetch = (input, init) => fetch(answerLocally(input.url ?? input) ?? input, init);
  const { open } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, url, ...rest) {
    open.call(this, method, answerLocally(url) ?? url, ...rest);
  };

  // IGV throws while it derives aliases for a sequence with one of NCBI's older names, such as gi|9626243|ref|NC_001416.1|.
  const { startsWith } = String.prototype;
  String.prototype.startsWith = function (start, ...rest) {
    return start !== 'gi|' && startsWith.call(this, start, ...rest);
  };
})();
