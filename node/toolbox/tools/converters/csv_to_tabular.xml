<tool id="csv_to_tabular" name="Convert CSV to tabular" version="1.0.0" profile="24.2" hidden="true">
  <description>with columns separated by tabs</description>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ clean-table '$csv' '$tabular' csv
  ]]></command>
  <inputs>
    <param name="csv" type="data" format="csv" label="Choose file with comma-separated values"/>
  </inputs>
  <outputs>
    <data name="tabular" format="tabular" label="${csv.name} as table"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="csv" value="quoted.csv" ftype="csv"/>
      <output name="tabular" ftype="tabular" file="expected/quoted.tabular"/>
    </test>
    <test expect_num_outputs="1">
      <param name="csv" value="semicolons.csv" ftype="csv"/>
      <output name="tabular" ftype="tabular">
        <assert_contents>
          <has_line line="gene&#9;length"/>
          <has_line line="nu1&#9;1.5"/>
          <has_n_columns n="2"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Writes comma-separated values as columns separated by tabs, without the quotes around fields. Tabs and line breaks
within a field become spaces. Semicolons may separate the columns. Decimal commas become points, empty rows are left
out, and R's column of row names gets an empty title.
  ]]></help>
  <citations>
    <citation type="doi">10.17487/RFC4180</citation>
  </citations>
</tool>
