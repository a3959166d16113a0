<tool id="couple" name="Couple" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    cat '$input' '$other' > '$out' && echo '$input.element_identifier + $other.element_identifier' > '$names'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data"/>
    <param name="other" type="data" format="data"/>
  </inputs>
  <outputs>
    <data name="out" format_source="other" label="${tool.name} on ${on_string}: content"/>
    <data name="names" format="txt" label="Names of ${input.element_identifier}"/>
  </outputs>
</tool>
