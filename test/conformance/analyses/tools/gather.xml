<tool id="gather" name="Gather" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    #for $one in $input
      echo '$one.element_identifier' >> '$out' && cat '$one' >> '$out' &&
    #end for
    true
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data" multiple="true"/>
  </inputs>
  <outputs>
    <data name="out" format="txt"/>
  </outputs>
</tool>
