<tool id="one_output" name="One output" version="1" profile="21.05">
  <macros><import>macros.xml</import></macros>
  <command><![CDATA[@READ@ > '$out']]></command>
  <expand macro="inputs"/>
  <outputs>
    <data name="out" format="txt"/>
  </outputs>
</tool>
