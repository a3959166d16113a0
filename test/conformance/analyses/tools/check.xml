<tool id="check" name="Check" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    #if not $lenient
      ! grep -q bad '$input' &&
    #end if
    cat '$input' > '$out' && echo 'checked $input.element_identifier' >> '$out'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data"/>
    <param name="lenient" type="boolean"/>
  </inputs>
  <outputs>
    <data name="out" format="txt"/>
  </outputs>
</tool>
