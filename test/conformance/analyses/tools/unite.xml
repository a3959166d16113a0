<tool id="unite" name="Unite" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    echo '$input.element_identifier' > '$out' && cat '$input.forward' '$input.reverse' >> '$out'
  ]]></command>
  <inputs>
    <param name="input" type="data_collection" collection_type="paired" format="data"/>
  </inputs>
  <outputs>
    <data name="out" format="txt"/>
  </outputs>
</tool>
