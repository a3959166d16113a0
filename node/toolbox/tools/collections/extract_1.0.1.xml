<tool id="__EXTRACT_DATASET__" name="Extract dataset" version="1.0.1" profile="21.05" tool_type="node">
  <macros>
    <import>extract.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
