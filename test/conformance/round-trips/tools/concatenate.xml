<tool id="concatenate" name="Concatenate all" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    cat
    #for $one in $input
      '$one'
    #end for
    > '$out'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data" multiple="true"/>
  </inputs>
  <outputs>
    <data name="out" format="txt"/>
  </outputs>
</tool>
