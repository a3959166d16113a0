<tool id="__RELABEL_FROM_FILE__" name="Relabel identifiers" version="1.0.0" profile="21.05" tool_type="node">
  <macros>
    <import>relabel.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
