<tool id="__FILTER_NULL__" name="Filter null elements" version="1.0.0" profile="21.05" tool_type="node">
  <macros>
    <import>filter_null.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
