<tool id="stamp" name="Stamp" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    cat '$input' > '$out' && echo '$input.element_identifier $input.ext $input.dbkey' >> '$out'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data"/>
  </inputs>
  <outputs>
    <data name="out" format_source="input" metadata_source="input"/>
  </outputs>
</tool>
