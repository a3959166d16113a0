<tool id="ends" name="First and last line" version="1.0" profile="23.0">
  <command detect_errors="exit_code"><![CDATA[
    mkdir parts && head -n 1 '$input' > parts/first.txt && tail -n 1 '$input' > parts/last.txt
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
