<tool id="CONVERTER_aligned_table" name="Clean a table, keeping its rows in place" version="1.0.0" profile="24.2" hidden="true">
  <description>for tools that match rows by position</description>
  <edam_operations>
    <edam_operation>operation_0335</edam_operation>
  </edam_operations>
  <command detect_errors="exit_code"><![CDATA[
$__table_program__ clean-table '$input1' '$output1' ${'csv' if $input1.is_of_type('csv') else 'tabular'} aligned
  ]]></command>
  <inputs>
    <param name="input1" type="data" format="tabular,csv" label="Table"/>
  </inputs>
  <outputs>
    <data name="output1" format="tabular" label="${input1.name} as plain table"/>
  </outputs>
  <tests>
    <test expect_num_outputs="1">
      <param name="input1" value="from_r.tabular" ftype="tabular"/>
      <output name="output1" ftype="tabular">
        <assert_contents>
          <has_line line="&#9;tissue&#9;padj"/>
          <has_line line="g1&#9;liver&#9;0.001"/>
          <has_n_lines n="3"/>
        </assert_contents>
      </output>
    </test>
  </tests>
  <help format="markdown"><![CDATA[
**What it does**

Removes the quotes around cells and the empty rows at the end, writes decimal commas as points, and gives R's column of row names
an empty title.
  ]]></help>
  <citations>
    <citation type="doi">10.17487/RFC4180</citation>
  </citations>
</tool>
