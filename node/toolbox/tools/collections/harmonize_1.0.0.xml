<tool id="__HARMONIZELISTS__" name="Harmonize two collections" version="1.0.0" profile="21.05" tool_type="node">
  <macros>
    <import>harmonize.xml</import>
  </macros>
  <expand macro="definition"/>
</tool>
