<tool id="list_output" name="A discovered list" version="1" profile="21.05">
  <macros><import>macros.xml</import></macros>
  <command><![CDATA[mkdir parts && @READ@ > parts/one.txt]]></command>
  <expand macro="inputs"/>
  <outputs>
    <collection name="parts" type="list"><discover_datasets pattern="__name_and_ext__" directory="parts"/></collection>
  </outputs>
</tool>
