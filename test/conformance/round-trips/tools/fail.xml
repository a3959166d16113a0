<tool id="fail" name="Fail" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    head -n 1 '$input' > '$out' && false
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data"/>
  </inputs>
  <outputs>
    <data name="out" format="txt"/>
  </outputs>
</tool>
