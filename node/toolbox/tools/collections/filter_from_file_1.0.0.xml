<tool id="__FILTER_FROM_FILE__" name="Filter collection" version="1.0.0" profile="21.05" tool_type="node">
  <macros>
    <import>filter_from_file.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
