<tool id="__BUILD_LIST__" name="Build list" version="1.1.0" profile="21.05" tool_type="node">
  <macros>
    <import>build_list.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
