<tool id="halve" name="Halve" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    head -n 1 '$input' > '$out.forward' && tail -n +2 '$input' > '$out.reverse'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data"/>
  </inputs>
  <outputs>
    <collection name="out" type="paired">
      <data name="forward" format="txt"/>
      <data name="reverse" format="txt"/>
    </collection>
  </outputs>
</tool>
