<tool id="two_outputs" name="Two outputs" version="1" profile="21.05">
  <macros><import>macros.xml</import></macros>
  <command><![CDATA[@READ@ > '$out' && cp '$out' '$second']]></command>
  <expand macro="inputs"/>
  <outputs>
    <data name="out" format="txt"/>
    <data name="second" format="txt"/>
  </outputs>
</tool>
