<tool id="__FILTER_FAILED_DATASETS__" name="Filter failed datasets" version="1.0.0" profile="21.05" tool_type="node">
  <macros>
    <import>filter_failed.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
