<tool id="scatter" name="Scatter" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    mkdir parts && head -n 1 '$input' > parts/p10.txt && tail -n 1 '$input' > parts/p9.txt
  ]]></command>
  <inputs>
    <param name="input" type="data" format="data"/>
  </inputs>
  <outputs>
    <collection name="out" type="list">
      <discover_datasets pattern="__name_and_ext__" directory="parts"/>
    </collection>
  </outputs>
</tool>
