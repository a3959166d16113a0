<tool id="__KEEP_SUCCESS_DATASETS__" name="Keep successful datasets" version="1.0.0" profile="21.05" tool_type="node">
  <macros>
    <import>keep_success.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
