<tool id="__FILTER_EMPTY_DATASETS__" name="Filter empty datasets" version="1.0.0" profile="21.05" tool_type="node">
  <macros>
    <import>filter_empty.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
