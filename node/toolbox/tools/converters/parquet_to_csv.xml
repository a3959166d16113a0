<tool id="CONVERTER_parquet_to_csv" name="Convert Parquet to csv" version="1.0.0" profile="24.2" hidden="true">
  <description>with a header line</description>
  <edam_operations>
    <edam_operation>operation_3434</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ parquet-to-csv '$input' '$output'
  ]]></command>
  <inputs>
    <param name="input" type="data" format="parquet" label="Dataset to convert"/>
  </inputs>
  <outputs>
    <data name="output" format="csv" label="${input.name} as csv"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input" value="types.parquet" ftype="parquet"/>
      <output name="output" ftype="csv" file="expected/types.csv"/>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes a Parquet table as comma-separated values, as Apache Arrow does. Columns may hold text, integers, floating-point
numbers, booleans, dates and timestamps.
  ]]></help>
  <citations>
    <citation type="bibtex">@misc{arrow, title = {Apache Arrow}, url = {https://arrow.apache.org}}</citation>
  </citations>
</tool>
