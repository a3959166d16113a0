<macros>
  <token name="@INTERVAL_COLUMNS@">'$input1.metadata.chromCol' '$input1.metadata.startCol' '$input1.metadata.endCol' '$input1.metadata.strandCol' '$input1.metadata.nameCol'</token>
  <token name="@SORT_ITEMS@">LC_ALL=C sort -S 128M -T . -k1,1 -k2,2n -o items items</token>
  <xml name="cite_bigwig">
    <citations>
      <citation type="doi">10.1093/bioinformatics/btq351</citation>
    </citations>
  </xml>
  <xml name="cite_bed">
    <citations>
      <citation type="bibtex">@misc{bed, title = {The Browser Extensible Data (BED) format}, url = {https://samtools.github.io/hts-specs/}}</citation>
    </citations>
  </xml>
</macros>
