<macros>
  <token name="@INTERVAL_COLUMNS@">'$input1.metadata.chromCol' '$input1.metadata.startCol' '$input1.metadata.endCol' '$input1.metadata.strandCol' '$input1.metadata.nameCol'</token>
  <xml name="cite_bed">
    <citations>
      <citation type="bibtex">@misc{bed, title = {The Browser Extensible Data (BED) format}, url = {https://samtools.github.io/hts-specs/}}</citation>
    </citations>
  </xml>
</macros>
